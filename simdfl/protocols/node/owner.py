"""The owner of the contracts in a protocol without a server: it sets them up and administers them."""

from typing import Any

from simdfl.errors import UserError
from simdfl.kernel.actor import Life
from simdfl.protocols.node.contents import Exact
from simdfl.protocols.node.peer import NodePeer

METHODS = frozenset({"submit", "receipt", "events", "read", "put", "get", "descend"})
"""Those of a node's methods with lasting effects that the owner can use."""
CLOSING_TIMEOUTS = 10
"""After the last peer has ended, the run waits this number of default timeouts for the owner."""


class NodeOwner(NodePeer):
    """Runs the node's ``serve`` at the infrastructure host. It has no data, no model and no messages."""

    generator = "serve"
    default_marker = Exact

    def __init__(self, *base: Any) -> None:
        super().__init__(*base)
        self.initial_weights = self.job.training.genesis.params
        self._uploading_step = 0
        self._submitted = 0
        self.idled_s = 0.0
        """For how long the run has waited for it in vain after the last peer; that is no time of the job."""

    @property
    def step(self) -> int:
        """The step of the peer that is furthest."""
        return max(int(peer.step) for peer in self.job.peers)

    @step.setter
    def step(self, step: int) -> None:
        """Do nothing, as the owner makes no steps of its own."""

    def sources_in(self, step: int) -> tuple[int, ...]:
        """Return nobody."""
        return ()

    targets_in = sources_in

    def check_allowed(self, method: str) -> None:
        """Raise a ValueError for a method that only peers or a server can use."""
        if method not in METHODS:
            raise ValueError(
                f"without a server, serve is only the contracts' owner and cannot call {method}; call it in run, "
                "or declare pattern = 'server'"
            )
        self._submitted += method == "submit"
        if method == "put" and self._uploading_step != self.step:  # error feedback is by a step's uploads
            self._uploading_step = self.step
            self.outbox.begin_step()

    def has_crashed(self, step: int) -> bool:
        """Return False."""
        return False

    def _leaves_job_unfinished(self) -> bool:
        return False

    def close(self) -> Life:
        """Wait for the owner's last transactions, such as payouts, after the peers have ended.

        Raises
        ------
        UserError
            If it sends transactions without an end, so that their cost depends on when it is stopped.
        """
        patience_s, submitted = CLOSING_TIMEOUTS * self.job.wait_s, self._submitted
        if self.life.is_alive:
            yield self.env.any_of([self.life, self.env.sleep(patience_s)])
        if not self.life.is_alive:
            return
        if self._submitted > submitted:
            raise UserError(
                f"protocol.name: {self.job.name}.serve sends transactions after the last peer, and has not ended "
                f"{patience_s:.0f} s later; end its loop when self.step reaches self.steps"
            )
        self.idled_s = patience_s

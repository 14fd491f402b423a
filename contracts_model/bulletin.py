"""A bulletin board with deadlines, on which the beacon of a user's protocol runs."""

from contracts_model.runtime import Context, Contract, external, require
from contracts_model.storage import Mapping

BULLETIN = "simdfl_beacon"
POSTED = "BeaconPosted"
CLOSED = "BeaconClosed"
_OVER = 1
"""In place of the deadline of a closed topic."""


class Bulletin(Contract):
    """Logs members' posts by step and topic. ``reveal_s`` after its first call, anybody may close a topic."""

    deadlines_s = Mapping(2)

    def _deadline_s(self, ctx: Context, step: int, topic: int) -> int:
        if not (deadline_s := self.deadlines_s[step, topic]):
            deadline_s = self.deadlines_s[step, topic] = max(_OVER + 1, ctx.timestamp_s + self.terms.reveal_s)
        return int(deadline_s)

    @external
    def post(self, ctx: Context, step: int, topic: int, data: bytes) -> None:
        """Publish data, unless the topic is closed."""
        require(ctx.sender in self.terms.members, "no member")
        require(self._deadline_s(ctx, step, topic) != _OVER, "too late")
        self.log(ctx, POSTED, step=step, topic=topic, peer=self.terms.members.index(ctx.sender), data=data)

    @external
    def close(self, ctx: Context, step: int, topic: int) -> None:
        """Close a topic if its deadline has passed."""
        if _OVER < self._deadline_s(ctx, step, topic) <= ctx.timestamp_s:
            self.deadlines_s[step, topic] = _OVER
            self.log(ctx, CLOSED, step=step, topic=topic)

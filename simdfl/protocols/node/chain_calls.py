"""The part of :class:`~simdfl.protocols.node.Node` that uses infrastructure: contracts, beacon and store."""

from collections.abc import Iterable, Mapping
from typing import Any, ClassVar

from contracts_model.runtime import Revert
from contracts_model.terms import Terms
from simdfl.protocols.node.attached import Attached, Readable, Wait, one_of, whole
from simdfl.protocols.node.peer import NodePeer


class ChainCalls(Attached):
    """Transactions, views, the beacon and the store."""

    contracts: ClassVar[Mapping[str, Any]] = {}
    """Contracts to deploy, by name. If there are any, the run has a blockchain (the section ``chain``)."""
    has_beacon: ClassVar[bool] = False
    """If True, peers can draw from :meth:`beacon`, for which the run has a blockchain too."""
    has_store: ClassVar[bool] = False
    """If True, the host that ``network.server`` describes keeps contents for :meth:`put` and :meth:`get`."""

    def _on_chain(self, method: str) -> NodePeer:
        if not self.contracts:
            raise ValueError("this protocol has no chain; name its contracts in the class attribute contracts")
        return self._acting(method)

    def _declaring(self, attribute: str, method: str) -> NodePeer:
        if not getattr(type(self), attribute):
            raise ValueError(f"{method} needs the class attribute {attribute} = True")
        return self._acting(method)

    # ---- contracts

    @Readable
    def terms(self) -> Terms:
        """What the contracts know of the run: ``members``, ``owner``, ``deposit_wei`` and the like."""
        if self._attached is None or not (self.contracts or self.has_beacon):
            raise AttributeError("terms exist from run() on, in a protocol that names its contracts")
        return self._peer.chain.blockchain.job.terms

    def submit(
        self,
        contract: str,
        function: str,
        *args: Any,
        value_wei: int = 0,
        gas_limit: int | None = None,
        address: bytes | str | None = None,
    ) -> int:
        """Send a transaction to one of :attr:`contracts`, and return its number for :meth:`receipt`.

        Its fees are raised until a block includes it. If it succeeds, `value_wei` goes to the contract. The
        default `gas_limit` is about 1.5 million more than the arguments cost, or an estimate for compiled code
        if that is higher. The estimate does not cover a check of ``gasleft()``.

        With an `address`, the transaction goes there, and `contract` only names the ABI. The function
        ``"constructor"`` deploys a compiled contract, and ``"fallback"`` takes raw calldata.
        """
        limit = None if gas_limit is None else whole("gas_limit", gas_limit)
        peer = self._on_chain("submit")
        target = peer.chain.contracts.target(contract, address)
        return peer.submit(target, function, args, whole("value_wei", value_wei), limit)

    def receipt(self, transaction: int, *, timeout_s: float | None = None) -> Wait:
        """Wait until an own transaction is final, and return its receipt; None after the timeout.

        The receipt has ``gas_used``, ``fee_wei``, and the ``reason`` of a revert, which is empty on success.
        Its ``events`` each have a ``name`` and ``fields``. Its ``return_value`` is the function's result,
        as :meth:`read` would give it, and None after a revert. That of a ``"constructor"`` has the new
        ``contract_address``.
        """
        peer = self._on_chain("receipt")
        return peer.expect(
            "receipt", peer.await_receipt(whole("transaction", transaction), self._timeout(timeout_s))
        )

    def events(
        self,
        name: str,
        count: int = 1,
        *,
        step: int | None = None,
        timeout_s: float | None = None,
        address: bytes | str | None = None,
    ) -> Wait:
        """Wait until final blocks have `count` contract events of this name; return their fields, in order.

        An event with a field ``step`` counts for that step only, one without it for every step. `step` and
        `timeout_s` are as in :meth:`receive`. Each dict of fields has its emitter as the attribute ``address``;
        give an `address`, or a contract's name, to count only that contract's events.
        """
        peer = self._on_chain("events")
        emitter = None if address is None else peer.chain.contracts.address(address)
        wait = peer.await_events(name, self._step(step), count, self._timeout(timeout_s), emitter)
        return peer.expect("events", wait)

    def read(self, contract: str, function: str, *args: Any, address: bytes | str | None = None) -> Any:
        """Return what a contract's function returns after the newest final block that this peer knows.

        It changes nothing, and costs no gas. The name of a ``Variable``, or that of a ``Mapping`` with a key,
        gives its value; `address` is as in :meth:`submit`. A revert raises a ValueError with the reason.

        If the results of a peer's reads between two waits have at least 1,024 bytes, they cross its link before
        the second wait begins.
        """
        peer = self._on_chain("read")
        try:
            return peer.read(peer.chain.contracts.target(contract, address), function, args)
        except Revert as revert:
            raise ValueError(f"reading {contract}.{function} failed with {revert.reason!r:.200}") from None

    # ---- the beacon

    def beacon(self, peers: Iterable[int] | None = None, *, validators: int | None = None) -> Wait:
        """Run one round of the scenario's ``beacon`` on the chain, and return its :class:`Draw`.

        All `peers`, by default everybody, must call it in the same step with the same arguments; others may
        follow it. It draws `validators` of them, by default ``protocol.validators``. The result is None if too
        few peers are there to produce an output.
        """
        peer = self._declaring("has_beacon", "beacon")
        everyone = range(len(peer.job.peers))
        dealers = sorted({one_of(one, everyone, "peer") for one in (everyone if peers is None else peers)})
        terms = peer.chain.blockchain.job.terms
        count = terms.validators if validators is None else whole("validators", validators)
        return peer.expect("beacon", peer.job.beacon.draw(peer, dealers, count))

    # ---- the store

    def put(self, content: Any, *, keep_steps: int | None = None, timeout_s: float | None = None) -> Wait:
        """Upload `content` to the store, and return its 32-byte hash; None if the upload ends at the timeout.

        Contents are as in :meth:`send`, and the hash is that of what compression leaves of them. To save memory,
        `keep_steps` lets the store drop them when all peers are that number of steps further.
        """
        peer = self._declaring("has_store", "put")
        kept = None if keep_steps is None else whole("keep_steps", keep_steps)
        return peer.expect("put", peer.job.store.put(peer, content, kept, self._timeout(timeout_s)))

    def get(self, digest: bytes | Mapping[Any, bytes], *, timeout_s: float | None = None) -> Wait:
        """Download and return the content with this hash; None if the store lacks it, or at the timeout.

        A dict of hashes is downloaded side by side, and gives a dict of the contents that have arrived.
        """
        peer = self._declaring("has_store", "get")
        wanted = dict(digest) if isinstance(digest, Mapping) else {None: digest}
        for one in wanted.values():
            if not isinstance(one, bytes) or len(one) != 32:
                raise ValueError(f"get takes the 32 bytes that put returns, or a dict of such; got {one!r:.40}")

        def download() -> Wait:
            got = yield from peer.job.store.get(peer, wanted, self._timeout(timeout_s))
            return got if isinstance(digest, Mapping) else got.get(None)

        return peer.expect("get", download())

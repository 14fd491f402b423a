"""The sizes beyond which a run is refused at once; ``docs/reference/limits.md`` lists all limits."""

from simdfl.errors import UserError
from simdfl.units import format_bytes

COUNTS = {
    "protocol.steps": 10_000_000,
    "learning.batch_size": 1_000_000,
    "learning.local_steps.count": 1_000_000,
    "protocol.arithmetic.device_classes": 100_000,
}
"""The largest value of each of these keys."""
COMPLETE_PEERS = 10_000
"""Peers on the topology ``complete``, whose links grow with their square."""
DATA_BYTES = 2_000_000_000
"""The content of a data file or folder, and the samples that are decoded from it."""
DATA_ITEMS = 1_000_000
"""Files in a folder of data, and samples of a stream."""
ARTIFACT_BYTES = 200_000_000
"""A compiler's output for a contract."""
PARAMETER_BYTES = 4


def memory_bytes() -> int:
    """Return this machine's memory, swap included."""
    import psutil

    return int(psutil.virtual_memory().total + psutil.swap_memory().total)


def check_memory(n_parameters: int, n_peers: int, vectors: float = 1) -> None:
    """Refuse a model of which the machine cannot hold that many `vectors` for each peer.

    Raises
    ------
    UserError
        With the memory that is needed and the limit.
    """
    needed = round(PARAMETER_BYTES * n_parameters * n_peers * vectors)
    most = memory_bytes()
    if needed > most:
        kept = "" if vectors == 1 else f", kept {vectors:.3g} times,"
        raise UserError(
            f"learning.model.params: {n_parameters:_} parameters for each of {n_peers:_} peers{kept} need "
            f"{format_bytes(needed)}, and the limit is this machine's {format_bytes(most)}; use a smaller model "
            "with learning.nominal_parameters for its costs, or fewer peers"
        )

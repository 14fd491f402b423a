"""The invariant of every deployment's money."""

from contracts_model.deployment import Deployment
from contracts_model.treasury import VAULT


def check_conservation(job: Deployment) -> None:
    """Assert that no wei has appeared or vanished."""
    total = sum(job.wallets.balances.values())
    assert total == job.minted_wei, f"{total} wei exist, {job.minted_wei} were minted"
    held = job.treasury.held_wei()
    assert job.wallets.of(VAULT) == held, f"the vault holds {job.wallets.of(VAULT)}, books say {held}"

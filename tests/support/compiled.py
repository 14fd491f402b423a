"""Compiled contracts without a network; a test that imports this is skipped without the extra ``compiled``."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from contracts_model.deployment import Call
from contracts_model.gas import TX_GAS_CAP
from simdfl.protocols.node import Compiled
from simdfl.simulation.setups.node_chain import make_deployment
from simdfl.units import ETHER
from tests.support.conservation import check_conservation

pytest.importorskip("eth", reason="needs the extra compiled")

ARTIFACTS = Path(__file__).parents[1] / "chain" / "compiled" / "artifacts"
OWNER, ALICE, BOB = (bytes([byte]) * 20 for byte in b"oab")
BALANCE_WEI = 1_000 * ETHER
POOL_WEI = 500
REWARD_WEI = 7


def of_probe(name, args=()):
    abi, code = ((ARTIFACTS / f"Probe_sol_{name}.{suffix}").read_text() for suffix in ("abi", "bin"))
    return Compiled(abi, code, args)


def probe_and_bank(args=("bank", REWARD_WEI)):
    return {"probe": of_probe("Probe", args), "bank": of_probe("Bank")}


class Stage:
    """A deployment with one block for each transaction; calls go to the first contract by default."""

    def __init__(self, kinds, owner=OWNER, pool_wei=POOL_WEI):
        terms = SimpleNamespace(owner=owner, members=(ALICE, BOB), n_peers=2)
        balances = dict.fromkeys((owner, ALICE, BOB), BALANCE_WEI)
        self.job = make_deployment("Test", kinds, terms, balances, pool_wei)
        self.first = next(iter(kinds))
        self.number = 0

    def send(self, function, *args, to=None, value_wei=0, gas_limit=TX_GAS_CAP):
        self.number += 1
        self.job.open_block(self.number, 12 * self.number, 9, (self.number + 999).to_bytes(32))
        call = Call(ALICE, to or self.first, function, args, value_wei)
        outcome = self.job.execute(call, 12 * self.number, gas_limit)
        self.job.close_block(self.number)
        check_conservation(self.job)
        return outcome

    def read(self, function, *args, to=None, after=None):
        call = Call(ALICE, to or self.first, function, args)
        return self.job.read(call, self.number if after is None else after)

    def balance(self, account):
        return self.job.wallets.of(self.job.addresses.get(account, account))

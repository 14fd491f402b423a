"""The manual's Solidity committee does what the Python contract does, for about the same gas."""

import json
from random import Random
from types import SimpleNamespace

import pytest

from contracts_model.committee import PASS
from contracts_model.deployment import Call
from contracts_model.gas import TX_GAS_CAP
from simdfl.crypto.hashing import keccak256
from simdfl.protocols.committee import Committee
from simdfl.simulation.setups.node_chain import make_deployment
from tests.support.compiled import OWNER
from tests.support.conservation import check_conservation
from tests.support.solidity_committee import FOLDER, TROUBLED, SolidityCommittee, committee_world, gas_by_function

TWINS = (Committee, SolidityCommittee)


def test_the_artifact_is_compiled_from_the_source_beside_it():
    artifact = json.loads((FOLDER / "Committee.json").read_text())["contracts"]["Committee.sol"]["Committee"]
    source = json.loads(artifact["metadata"])["sources"]["Committee.sol"]
    assert source["keccak256"] == f"0x{keccak256((FOLDER / 'Committee.sol').read_bytes()).hex()}"


def events_of(world):
    return [event for block in world.chain.blocks for event in block.events]


def gains_before_fees(world):
    job = world.chain.job
    check_conservation(job)
    gains = {member: job.wallets.of(member) - job.balances[member] for member in job.terms.members}
    for receipt in (receipt for block in world.chain.blocks for receipt in block.receipts):
        gains[receipt.sender] += receipt.fee_wei
    return gains


@pytest.mark.parametrize(
    "changes",
    [
        pytest.param(TROUBLED, marks=pytest.mark.extended, id="troubled"),
        pytest.param({}, marks=pytest.mark.slow, id="shipped"),
    ],
)
def test_a_run_has_the_same_losses_events_and_stakes_and_gas_within_15_percent(changes):
    python, solidity = (committee_world(protocol, changes) for protocol in TWINS)
    ours, theirs = ([step["loss"] for step in world.run().steps] for world in (python, solidity))
    assert ours == theirs
    assert ours[-1] > 0
    assert events_of(python) == events_of(solidity)
    assert any(event.fields.get("banned") for event in events_of(solidity))
    assert gains_before_fees(python) == gains_before_fees(solidity)
    assert gas_by_function(python).total() == pytest.approx(gas_by_function(solidity).total(), rel=0.15)


def drawn_call(rng, terms, phase):
    """Return a call that mostly fits the phase, with ties, abstentions and scores around the pass mark."""
    sender = rng.choice([*terms.members, OWNER])
    step = max(0, phase - 1) // 2
    scores = bytes(rng.choices([0, 1, PASS - 1, PASS, 255], k=terms.n_peers - (rng.random() < 0.05)))
    join = ("join", (), terms.deposit_wei - (rng.random() < 0.1))
    post = ("post", (step, rng.randbytes(32)))
    score = ("score", (step, scores))
    due = join if phase == 0 else post if phase % 2 else score
    return Call(
        sender, "committee", *rng.choice([due] * 10 + [join, post, score, ("close", (phase,)), ("withdraw",)])
    )


@pytest.mark.extended
@pytest.mark.parametrize("seed", range(4))
def test_drawn_calls_have_the_same_reasons_events_and_payments(seed):
    rng = Random(seed)
    members = tuple(rng.randbytes(20) for _ in range(3 + 2 * seed))
    terms = SimpleNamespace(
        run=rng.randbytes(32),
        owner=OWNER,
        members=members,
        n_peers=len(members),
        steps=6,
        validators=4,
        deposit_wei=100,
        reward_wei=7,
        reveal_s=15,
    )
    balances = dict.fromkeys((OWNER, *members), 1000)
    python, solidity = (make_deployment("Twin", protocol.contracts, terms, balances, 500) for protocol in TWINS)
    for number in range(1, 500):
        call = drawn_call(rng, terms, python.contracts["committee"].phase)
        outcomes = []
        for job in (python, solidity):
            job.open_block(number, number, 0, bytes(32))
            outcomes.append(job.execute(call, number, TX_GAS_CAP)[1:])
            job.close_block(number)
        assert outcomes[0] == outcomes[1]
        assert python.wallets.balances == solidity.wallets.balances
    assert solidity.read(Call(OWNER, "committee", "has_ended"), number)

"""Deploying a job's Vyper contracts on an Ethereum node."""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from eth_abi import encode

from contracts_model import Terms
from contracts_model.gas import TX_GAS_CAP
from contracts_model.storage import mask_of
from simdfl.chain.ethereum import CONTRACTS, EthereumJob, Fields
from simdfl.crypto.groups import curve
from simdfl.crypto.hashing import keccak256
from simdfl.errors import SimdflError
from simdfl.live.compiler import SOURCES, Program, compile_vyper
from simdfl.live.rpc import Rpc, from_hex, to_hex
from simdfl.units import ETHER

DEPLOYED = tuple(name for name in CONTRACTS if name != "rewards")
"""A live run pays no rewards for contributions."""
FEE_CAP_WEI = 10**10
"""Of a deployment; it is above the base fee with which anvil starts."""


class Deployed(NamedTuple):
    """The node's block after which a job begins, and the topics of its events by contract and name."""

    last_block: int
    topics: Mapping[tuple[str, str], bytes]


def programs() -> dict[str, Program]:
    """Return the compiled contracts of a live run, in the order of their deployment."""
    return {name: compile_vyper(SOURCES / f"{name}.vy") for name in DEPLOYED}


def constructor_arguments(terms: Terms, addresses: Mapping[str, bytes]) -> dict[str, bytes]:
    """Return the encoded arguments of each contract's constructor, given the addresses of all."""
    verifier, treasury, registry, beacon, ledger, court, rewards = (addresses[name] for name in CONTRACTS)
    seconds = (terms.register_s, terms.deal_s, terms.commit_s, terms.reveal_s, terms.recover_s, terms.vote_s)
    arguments: dict[str, tuple[Sequence[str], Sequence[Any]]] = {
        "verifier": (["uint256", "address", "address"], [terms.epoch_outputs, registry, beacon]),
        "treasury": (
            ["(address,uint256,uint256,uint256)", "(address,address,address,address,address)"],
            [
                (terms.owner, terms.deposit_wei, terms.reporter_percent, terms.promised_wei),
                (registry, beacon, ledger, court, rewards),
            ],
        ),
        "registry": (
            ["(bytes32" + ",uint256" * 8 + ",bool)", "address[]"] + ["address"] * 5,
            [
                (
                    *(terms.run, terms.n_founders, mask_of(terms.latecomers), terms.byzantine, terms.window),
                    *(terms.probation_steps, int(terms.validators > 0)),
                    *(terms.last_step, terms.reward_wei, terms.pause_s > 0),
                ),
                list(terms.members),
                *(treasury, beacon, ledger, court, verifier),
            ],
        ),
        "beacon": (
            ["(bytes32" + ",uint256" * 8 + ")"] + ["address"] * 4,
            [
                (
                    *(terms.run, terms.n_peers, terms.last_step, terms.epoch_outputs, terms.threshold_percent),
                    *(terms.byzantine, terms.deal_s, curve.ORDER, terms.pause_s),
                ),
                *(treasury, registry, ledger, verifier),
            ],
        ),
        "ledger": (
            ["(" + ",".join(["uint256"] * 7 + ["bool"] + ["uint256"] * 12) + ")"] + ["address"] * 4,
            [
                (
                    *(terms.n_peers, terms.n_founders, terms.steps, terms.validators, terms.window),
                    *(terms.epoch_outputs, terms.reward_wei, terms.shows, *seconds, terms.pause_s, terms.sum_s),
                    *(terms.grace_percent, terms.least_grace_s, terms.work_s, terms.last_step),
                ),
                *(treasury, registry, beacon, court),
            ],
        ),
        "court": (
            ["(uint256,uint256,uint256,uint256,bool)"] + ["address"] * 4,
            [
                (terms.n_peers, terms.vote_s, terms.pause_s, terms.window, terms.exact_rollbacks),
                *(treasury, registry, ledger, beacon),
            ],
        ),
        "rewards": (
            ["(uint256,uint256,uint256,uint256)"] + ["address"] * 3,
            [
                (terms.n_peers, terms.contribution_rounds, terms.contribution_every, terms.contribution_wei),
                *(treasury, registry, ledger),
            ],
        ),
    }
    return {name: encode(types, values) for name, (types, values) in arguments.items()}


def event_types(program: Program) -> dict[bytes, tuple[str, list[tuple[str, str]]]]:
    """Return a contract's events by topic: the name of each, and the names and ABI types of its fields."""
    found = {}
    for entry in program.abi:
        if entry["type"] == "event":
            types = [(field["name"], field["type"]) for field in entry["inputs"]]
            topic = keccak256(f"{entry['name']}({','.join(kind for _, kind in types)})".encode())
            found[topic] = (entry["name"], types)
    return found


async def deploy(
    rpc: Rpc, place: EthereumJob, terms: Terms, balances: Mapping[bytes, int], base_fee_wei: int
) -> Deployed:
    """Deploy a job at time 0, fund its accounts, and set the base fee of its first block.

    Raises
    ------
    SimdflError
        If a contract is not created at its address.
    """
    for account, wei in {**balances, place.deployer.address: 100 * ETHER}.items():
        await rpc.ask("anvil_setBalance", to_hex(account), hex(wei))
    arguments = constructor_arguments(terms, place.addresses)
    topics: dict[tuple[str, str], bytes] = {}
    for nonce, (name, program) in enumerate(programs().items()):
        fields = Fields(nonce, 0, FEE_CAP_WEI, TX_GAS_CAP, b"", 0, program.init_code + arguments[name])
        raw = place.raw(fields, place.deployer.sign(place.signing_digest(fields)))
        sent = await rpc.ask("eth_sendRawTransaction", to_hex(raw))
        await rpc.ask("evm_mine", 0)
        receipt = await rpc.ask("eth_getTransactionReceipt", sent)
        if not int(receipt["status"], 16) or from_hex(receipt["contractAddress"]) != place.addresses[name]:
            raise SimdflError(f"the Ethereum node has not deployed the contract {name}")
        topics |= {(name, event): topic for topic, (event, _) in event_types(program).items()}
    await rpc.ask("anvil_setNextBlockBaseFeePerGas", hex(base_fee_wei))
    return Deployed(int(await rpc.ask("eth_blockNumber"), 16), topics)

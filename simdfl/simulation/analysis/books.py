"""The tables of a run's chains: transactions, events, and every peer's money."""

import json
from bisect import bisect_left
from collections import Counter, defaultdict
from dataclasses import asdict
from decimal import MAX_PREC, Context, Decimal
from typing import Any

from contracts_model.accounts import Accounts, PeerAccount
from simdfl.chain.block import event_json
from simdfl.chain.blockchain import Blockchain
from simdfl.chain.own_contracts import OwnChain
from simdfl.chain.transaction import CONSTRUCTOR
from simdfl.simulation.assembly.roles import roles
from simdfl.simulation.recording.result import Row
from simdfl.simulation.world import World

Amounts = dict[str, int | None]
"""A peer's columns of the table ``accounts``, wei; None where they are unknown."""


def standings(world: World) -> list[Row]:
    """Return each peer's standing, stake and balance at the end."""
    peers = range(len(world.peers))
    removed = {row["peer"]: row["kind"] for row in world.observer.removals if row["kind"] != "fined"}
    names = [removed.get(peer, "active") for peer in peers]
    if world.chains is None:
        return [{"standing": name, "deposit_wei": "0", "balance_wei": "0"} for name in names]
    job: Any = world.chains.main.job
    if isinstance(world.chain, OwnChain):
        stakes_wei = [amounts["held_wei"] for amounts in _own_amounts(world, world.chain)]
    else:
        names = [job.registry.standing(peer).name.lower() for peer in peers]
        stakes_wei = [job.treasury.deposits[peer] for peer in peers]
    wallets = world.chains.all[-1].job.wallets
    return [
        {"standing": name, "deposit_wei": _text(stake_wei), "balance_wei": str(wallets.of(account))}
        for name, stake_wei, account in zip(names, stakes_wei, job.terms.members, strict=True)
    ]


def _text(wei: int | None) -> str | None:
    return None if wei is None else str(wei)


def call_rows(world: World) -> list[Row]:
    """Return one row per contract function and place: calls, failures, gas and fees."""
    totals: dict[tuple[str, ...], Row] = defaultdict(lambda: {"calls": 0, "failed": 0, "gas": 0, "fee_wei": 0})
    for chain in world.chains.all if world.chains is not None else []:
        is_paid = chain is world.chains.paid if world.chains is not None else False
        for receipt in (receipt for block in chain.blocks for receipt in block.receipts):
            name = chain.job.located(receipt.contract)[0] if isinstance(chain, OwnChain) else receipt.contract
            row = totals["chain" if is_paid else "channel", name, receipt.function]
            row["calls"] += 1
            row["failed"] += bool(receipt.reason)
            row["gas"] += receipt.gas_used * is_paid
            row["fee_wei"] += receipt.fee_wei
        if isinstance(chain, OwnChain):
            for name, fee_wei in chain.creation_fees_wei.items():
                row = totals["chain", name, CONSTRUCTOR]
                row["calls"] += 1
                row["gas"] += chain.job.creation_gas[name]
                row["fee_wei"] += fee_wei
    return [
        {"where": where, "contract": contract, "function": function, **row, "fee_wei": str(row["fee_wei"])}
        for (where, contract, function), row in sorted(totals.items())
    ]


def keep_accounts(chain: Blockchain) -> Accounts:
    """Return the accounts over all canonical blocks; the events of a user's contracts mean nothing to them."""
    accounts = Accounts(chain.job.terms)
    for block in chain.blocks:
        for receipt in block.receipts:
            tip_wei = min(receipt.priority_fee_wei, receipt.max_fee_wei - block.base_fee_wei)
            gas_fee_wei = receipt.gas_used * (block.base_fee_wei + tip_wei)
            data_fee_wei = receipt.fee_wei - gas_fee_wei
            events = () if isinstance(chain, OwnChain) else receipt.events
            accounts.record(receipt.sender, receipt.value_wei, gas_fee_wei, data_fee_wei, events)
    return accounts


def account_rows(world: World) -> list[Row]:
    """Return one row per peer and chain: the base chain, and the sidechain if there is one."""
    if world.chains is None:
        return []
    at_end = standings(world)
    names, rows = roles(world.scenario), []
    for chain in world.chains.all:
        where = "chain" if chain is world.chains.paid else "channel"
        if isinstance(chain, OwnChain):
            books = _own_amounts(world, chain)
        else:
            books = list(map(_amounts, keep_accounts(chain).peers))
        for peer, amounts in enumerate(books):
            row: Row = {
                "where": where,
                "peer": peer,
                "byzantine": peer not in world.honest,
                "role": names[peer],
                "standing": at_end[peer]["standing"],
            }
            row |= dict.fromkeys(("wallet_change_wei", "tokens_in", "tokens_out"))
            rows.append(row | {key: _text(wei) for key, wei in amounts.items()})
        if isinstance(chain, OwnChain):
            for row, tokens in zip(rows, _token_columns(chain)):
                row |= tokens
    return rows


def _token_columns(chain: OwnChain) -> list[Row]:
    """Return each peer's ``tokens_in`` and ``tokens_out``; nothing unless a peer has moved a token."""
    members = chain.job.terms.members
    flows = {
        token: flow
        for token, flow in chain.job.token_flows().items()
        if any(member in side for side in flow for member in members)
    }
    return [
        {
            "tokens_in": _exact_json({token: flow.received.get(member) for token, flow in flows.items()}),
            "tokens_out": _exact_json({token: flow.sent.get(member) for token, flow in flows.items()}),
        }
        for member in (members if flows else ())
    ]


def _exact_json(amounts: dict[str, Decimal | None]) -> str:
    """Return amounts as JSON with all their digits, which a float would not hold.

    >>> _exact_json({"gold": Decimal("2500e-3"), "dust": None})
    '{"gold": 2.5, "dust": 0}'
    """
    whole = Context(prec=MAX_PREC)
    entries = [f"{json.dumps(token)}: {whole.normalize(amount or 0):f}" for token, amount in amounts.items()]
    return f"{{{', '.join(entries)}}}"


def _amounts(account: PeerAccount) -> Amounts:
    return asdict(account) | {"held_wei": account.held_wei, "net_wei": account.net_wei}


def _own_amounts(world: World, chain: OwnChain) -> list[Amounts]:
    """Return the accounts with a user's contracts, from what each peer has paid, got, and reportedly lost.

    Payments do not say what they are for. What a peer pays in is its stake, and what it gets is first that stake
    and then reward. If it has got back only a part, the rest may be held or lost, and the split is unknown.
    """
    paid_wei: Counter[bytes] = Counter()
    for receipt in (receipt for block in chain.blocks for receipt in block.receipts if not receipt.reason):
        paid_wei[receipt.sender] += receipt.value_wei
    accounts = keep_accounts(chain).peers
    for row in world.observer.removals:
        accounts[row["peer"]].slashed_wei += int(row["slashed_wei"])
    books = []
    for address, account in zip(chain.job.terms.members, accounts, strict=True):
        account.deposit_in_wei = paid_wei[address]
        change_wei = chain.job.wallets.of(address) - chain.job.balances[address]
        got_wei = change_wei - account.paid_wei
        account.deposit_out_wei = min(got_wei, account.held_wei)
        account.reward_wei = got_wei - account.deposit_out_wei
        unknown = ["reporter", "forfeited", "contribution", "refund", "funded"]
        if account.deposit_in_wei and not world.knows_removals():
            unknown += ["slashed", *(["held", "net"] if account.held_wei else [])]
        if account.deposit_out_wei < 0 or (got_wei and account.held_wei):
            unknown += ["deposit_out", "reward", "held", "net"]
        amounts = _amounts(account) | {"wallet_change_wei": change_wei}
        books.append(amounts | {f"{name}_wei": None for name in unknown})
    return books


def event_rows(world: World, steps: list[Row]) -> list[Row]:
    """Return a row for each event of a user's contracts, and for each transaction without any."""
    if not isinstance(chain := world.chain, OwnChain):
        return []
    peers = {address: peer for peer, address in enumerate(chain.job.terms.members)}
    ends_s = [row["first_finished_s"] for row in steps]
    rows: list[Row] = []
    for block, receipt in ((one, each) for one in chain.blocks for each in one.receipts):
        contract, called = chain.job.located(receipt.contract)
        row = {
            "step": bisect_left(ends_s, chain.executed_s(receipt)),
            "block": block.number,
            "timestamp_s": block.timestamp_s,
            "position": receipt.position,
            "sender": peers.get(receipt.sender, -1),
            "contract": contract,
            "function": receipt.function,
            "reason": str(receipt.reason),
        }
        cost: Row = {"gas": receipt.gas_used, "fee_wei": str(receipt.fee_wei)}
        events = [(event.name, event.fields, chain.job.emitter(event)) for event in receipt.events]
        for name, fields, address in events or [("", {}, called)]:
            rows.append(row | cost | {"name": name, "fields": event_json(fields), "address": address.hex()})
            cost = dict.fromkeys(cost)
    return rows

"""The four questions with which a run's report opens, each with its answer."""

from collections import Counter, defaultdict
from dataclasses import dataclass

from simdfl.results.metrics.overhead import moves_bytes, step_costs, why_times_mislead
from simdfl.results.metrics.run_overhead import rounded_fees, twin_step_s
from simdfl.results.storage.tables import RunTables, short_name
from simdfl.results.text.acts import idle_sentence
from simdfl.results.text.attack_cost import attack_free_run, savings_sentence
from simdfl.results.text.cleanness import clean_sentence, is_attacked, is_ruined, reservation
from simdfl.results.text.headline import (
    absent_sentence,
    left_out_sentence,
    quality,
    removed_sentence,
    skipped_sentence,
)
from simdfl.results.text.model_sheets import score
from simdfl.results.text.next_steps import anybody_can_recompute, audit_command
from simdfl.results.text.opening_costs import opening_costs
from simdfl.results.text.run_sentences import dropped_sentence, rollback_sentence
from simdfl.scenario.applicability import uses
from simdfl.support.formatting import count_of, format_duration, listed
from simdfl.units import ETHER, format_bytes, format_wei

CLEAN, HARMED = "clean", "harmed"
MOST_NAMED = 20
"""Slashed peers in a sentence; the table of removals has all."""
OWN_KNOWLEDGE = "Which gradients are invalid is the simulator's knowledge, which no peer has."
FULL_AUDIT = "A stranger can recompute every gradient from the run's folder."
PARTIAL_AUDIT = (
    "A stranger can check the run's record. With the same code, data and arithmetic, --level 2 also recomputes "
    "every gradient."
)
HEAD = "The head is the hash of the chain's last block; take it from the chain, as this page is unsigned."
NO_RECORD = "This folder has no record for an audit."


@dataclass(frozen=True)
class Answer:
    """A question and its answer. `remark` and `command` are small print; `tone` is CLEAN, HARMED or empty."""

    name: str
    question: str
    sentence: str
    remark: str = ""
    command: str = ""
    tone: str = ""


def answers(tables: RunTables, can_be_audited: bool) -> list[Answer]:
    """Return whether the model is clean, how good it is, what it cost, and what the attackers lost."""
    return [_clean(tables, can_be_audited), _quality(tables), _cost(tables), _losses(tables)]


def _joined(*sentences: str) -> str:
    return " ".join(filter(None, sentences))


def _clean(tables: RunTables, can_be_audited: bool) -> Answer:
    counted = clean_sentence(tables)
    if not can_be_audited or not tables.about(tables.main).get("head"):  # the first format has none
        how, command = NO_RECORD, ""
    else:
        how = _joined(FULL_AUDIT if anybody_can_recompute(tables) else PARTIAL_AUDIT, HEAD)
        command = audit_command("FOLDER", tables)
    is_known = bool(counted or _poisoned_updates_used(tables))
    remark = _joined(rollback_sentence(tables), OWN_KNOWLEDGE if is_known else "", how)
    sentence = counted or _uncounted(tables)
    return Answer("clean", "Is the model clean?", sentence, remark, command, _tone(tables))


def _uncounted(tables: RunTables) -> str:
    """Return what is known of a model whose invalid gradients the simulator has not counted."""
    if tables.figures(tables.main).get("harm_remains"):
        return "The model is not clean: a peer has failed a validation, and its gradients were not undone."
    if not is_attacked(tables):
        return "No peer has attacked it."
    if used := _poisoned_updates_used(tables):
        return f"The model is not clean: the aggregator has given weight to {count_of(used, 'poisoned update')}."
    if tables.figures(tables.main).get("byzantine_dropped_share") == 1:
        return "That is not known: every poisoned update was dropped, but the aggregates could be false."
    protocol = short_name(tables.about(tables.main)["protocol"])
    if tables.traits(tables.main).has_stakes:
        return "That is not known: peers have attacked, and this run has not counted invalid gradients."
    return f"That is not known: peers have attacked, and {protocol} keeps no proof that updates are valid."


def _poisoned_updates_used(tables: RunTables) -> int:
    """Return how many poisoned updates have entered an aggregate, in a protocol that cannot undo them."""
    if uses(tables.traits(tables.main), "protocol.rollback_steps"):
        return 0
    return sum(row["poisoned"] and row["dropped"] < 1 for row in tables.rows(tables.main, "aggregation"))


def _tone(tables: RunTables) -> str:
    figures = tables.figures(tables.main)
    kept = figures.get("invalid_gradients_kept")
    if kept or figures.get("harm_remains") or _poisoned_updates_used(tables) or is_ruined(tables):
        return HARMED
    return CLEAN if kept == 0 and not reservation(tables) else ""


def _quality(tables: RunTables) -> Answer:
    tone = HARMED if is_ruined(tables) else ""
    remark = _joined(idle_sentence(tables), _without_attackers(tables))
    return Answer("quality", "How good is it?", quality(tables), remark, tone=tone)


def _without_attackers(tables: RunTables) -> str:
    """Return the scores of the baselines that are the same job without attackers, and the twin."""
    meanings = {
        attack_free_run(tables): "The same job without attackers ({run})",
        tables.overhead.get("twin"): "The twin",
    }
    said = []
    for run in tables.runs[1:]:
        accuracy = tables.figures(run)["accuracy"]
        if run in meanings and accuracy is not None and tables.figures(tables.main)["byzantine"]:
            said.append(f"{meanings[run].format(run=run)} ends at {score(tables, accuracy)}.")
    return " ".join(said)


def twin_costs(tables: RunTables) -> tuple[float | None, float | None]:
    """Return the time of the twin's step and a peer's bytes in it; None where no fair comparison is known."""
    figures, overhead = tables.figures(tables.main), tables.overhead
    if not overhead.get("step_ratio"):
        return None, None
    twin_s = None if why_times_mislead(overhead) else twin_step_s(overhead, figures)
    _, _, sent = step_costs(figures)
    ratio = overhead.get("bytes_ratio")
    return twin_s, sent / ratio if sent and ratio else None


def _cost(tables: RunTables) -> Answer:
    figures = tables.figures(tables.main)
    step_s, _, sent = step_costs(figures)
    twin_s, twin_sent = twin_costs(tables)
    parts = []
    if step_s is None:
        parts.append(f"The run lasts {format_duration(figures['simulated_s'])}, too briefly to time a step")
    else:
        twin = "" if twin_s is None else f" (the twin's: {format_duration(twin_s)})"
        parts.append(f"A step takes {format_duration(step_s)}{twin}")
    if sent is not None:
        twin = "" if twin_sent is None else f" (in the twin: {format_bytes(twin_sent)})"
        who = "an honest peer" if "honest_bytes" in figures else "a peer"
        parts.append(f"{who} {moves_bytes(figures)} {format_bytes(sent)} per step{twin}")
    if fees_wei := int(figures["fees_wei"] or 0):
        parts.append(f"the whole run pays {rounded_fees(fees_wei / ETHER)} in fees")
    if len(parts) > 1:
        parts[-1] = f"and {parts[-1]}"
    sentence = _joined(skipped_sentence(tables), f"{', '.join(parts)}.")
    return Answer(
        "cost", "What did it cost?", sentence, _joined(savings_sentence(tables), opening_costs(tables).note)
    )


def _losses(tables: RunTables) -> Answer:
    removed = removed_sentence(tables)
    if not tables.figures(tables.main)["byzantine"]:
        sentence, remark = "This run has no attackers.", removed
    elif money := _money(tables):
        sentence, remark = money, removed
    elif removed:
        sentence, remark = removed, ""
    else:
        protocol = short_name(tables.about(tables.main)["protocol"])
        sentence, remark = f"They lost nothing: {protocol} takes no stakes and removes nobody.", ""
    remark = _joined(remark, _slashed(tables), dropped_sentence(tables))
    remark = _joined(remark, absent_sentence(tables), left_out_sentence(tables))
    return Answer("losses", "What did the attackers lose?", sentence, remark)


def _slashed(tables: RunTables) -> str:
    """Return which peers have lost stake, of either side, and how much."""
    lost_wei = Counter[int]()
    for row in tables.rows(tables.main, "removals"):
        lost_wei[row["peer"]] += int(row["slashed_wei"] or 0)
    byzantine = {row["peer"] for row in tables.rows(tables.main, "peers") if row["byzantine"]}
    groups = defaultdict[tuple[bool, int], list[int]](list)
    for peer, amount_wei in sorted((+lost_wei).items()):
        groups[peer not in byzantine, amount_wei].append(peer)
    said = []
    for (is_honest, amount_wei), peers in sorted(groups.items()):
        who, names = "Honest peer" if is_honest else "Peer", listed(peers, most=MOST_NAMED)
        slashed = f"slashed by {format_wei(amount_wei)}"
        said.append(
            f"{who} {names} was {slashed}." if len(peers) == 1 else f"{who}s {names} were each {slashed}."
        )
    return " ".join(said)


def _money(tables: RunTables) -> str:
    """Return what the Byzantine peers have lost or gained together; nothing if no account says so."""
    accounts = [row for row in tables.rows(tables.main, "accounts") if row["where"] == "chain"]
    nets_wei = [row["net_wei"] for row in accounts if row["byzantine"]]
    if not nets_wei or None in nets_wei:
        return ""
    net_wei = sum(map(int, nets_wei))
    amount = rounded_fees(abs(net_wei) / ETHER)
    who = "The attacker" if len(nets_wei) == 1 else f"Together, the {len(nets_wei)} attackers"
    result = f"lost {amount}" if net_wei < 0 else f"lost nothing, and gained {amount}"
    return f"{who} {result}, counting stakes, rewards and fees."

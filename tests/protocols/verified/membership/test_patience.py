"""Jobs with a grace among unequal peers: they keep making updates, and say what that has cost."""

from functools import cache, partial

import pytest

import simdfl
from simdfl.peers.behaviour import Byzantine
from simdfl.results.text.headline import finding
from tests.protocols.verified.membership.test_grace import JOB, WHOLE, is_unharmed, job, notice
from tests.support.small_runs import PARTITIONED, build_small, events, run_small, seated_at

STEPS = 14
LONG = f"protocol.steps={STEPS}"
STRAGGLERS = "faults=[{name: straggler, peers: [0, 1]}]"
QUANTISED = (WHOLE, "learning.compression={name: stochastic, params: {bits: 8}}")


def stallers(strategy):
    return f"adversaries=[{{name: staller, peers: [6, 7], params: {{strategy: {strategy}}}}}]"


def links(*mbps):
    return f"peers.table={{peer: {list(range(2, 2 + len(mbps)))}, uplink_mbps: {list(mbps)}}}"


class Disowning(Byzantine):
    def names_missing(self, turn, missing):
        return list(turn.contributors)


class Mute(Byzantine):
    def sends_commitment(self, turn):
        return False


def is_applied(result):
    return [row["updates_used"] > 0 for row in result.steps]


@pytest.mark.parametrize("exchange", [PARTITIONED, WHOLE])
def test_an_honest_job_gets_the_slow_devices_or_links_that_an_update_needs(exchange):
    """COMMIT drops two stragglers, and the exchange two thin links: four gradients are left, and five needed."""
    result = job(LONG, exchange, STRAGGLERS, links(10, 10))
    assert 1 <= result.summary["skipped_steps"] <= 4
    assert is_unharmed(result)


@pytest.mark.parametrize("exchange", [(PARTITIONED,), QUANTISED], ids=["partitioned", "quantised"])
@pytest.mark.parametrize("strategy", ["rush", "pump"])
def test_attackers_force_skips_only_until_the_patience_covers_the_stragglers(strategy, exchange):
    """A straggler needs 300 s and the others 30 s, so four doublings suffice, and one more after the decay."""
    result = job(LONG, *exchange, STRAGGLERS, stallers(strategy))
    assert 1 <= result.summary["skipped_steps"] <= 5
    assert is_unharmed(result)


def test_the_patience_also_covers_devices_that_the_deadline_does_not():
    result = job(LONG, *QUANTISED, STRAGGLERS, stallers("rush"), "contracts.commit_s=180")
    assert result.summary["skipped_steps"] <= 5
    assert is_unharmed(result)


@pytest.mark.parametrize("exchange", [PARTITIONED, WHOLE])
def test_a_link_of_half_the_speed_is_waited_for_and_one_of_a_tenth_is_left_out(exchange):
    half, tenth = job(exchange, links(50)), job(exchange, links(10))
    assert (half.summary["left_out_share"], half.summary["fallback_steps"] or 0) == (0, 0)
    assert tenth.summary["left_out_share"] == pytest.approx(1 / 8)


def test_a_fallback_gives_a_withheld_gradient_no_second_allowance():
    result = job("protocol.steps=2", "adversaries=[{name: withhold_part, peers: [7], params: {victims: 7}}]")
    whole_s = 7 * 8
    assert result.summary["fallback_steps"]
    assert result.steps[1]["first_finished_s"] - result.steps[0]["first_finished_s"] < 4 * whole_s


def test_peers_with_thin_downlinks_use_the_patience_although_a_quorum_has_revealed():
    """Attackers report all gradients as missing at once, so an update needs the reports of the two thin links."""
    thin = "peers.table={peer: [2, 3], downlink_mbps: [20, 20]}"
    result = job(LONG, WHOLE, thin, seated_at(Disowning, [6, 7]))
    assert 1 <= result.summary["skipped_steps"] <= 5


def test_a_patience_beyond_the_deadline_of_reveal_is_honoured_by_a_pause():
    """Two gradients always come after that deadline, and an update needs one of them, as two peers are mute."""
    world = build_small(*JOB, LONG, WHOLE, seated_at(Mute, [6, 7]))
    delay_s = 1.2 * world.job.terms.reveal_s
    for peer in world.peers[:2]:
        send = peer.exchange.send
        peer.exchange.send = lambda *message, send=send: world.env.at(
            world.env.now + delay_s, partial(send, *message)
        )
    assert any(is_applied(world.run()))


def test_a_flood_of_requests_prolongs_starving():
    starved, flooded = (job(WHOLE, stallers(strategy)) for strategy in ("starve", "flood"))
    assert flooded.summary["update_s"] > 1.05 * starved.summary["update_s"]
    assert is_unharmed(flooded)


# ---- what the run says


def test_the_time_of_an_update_includes_the_skipped_steps():
    result = job(LONG, PARTITIONED, STRAGGLERS, stallers("rush"))
    ends_s = [row["finished_s"] for row in result.steps]
    all_s = result.summary["update_s"] * sum(is_applied(result)[1:])
    assert all_s == pytest.approx(result.summary["step_s"] * (len(ends_s) - 1))
    assert ends_s[-1] - ends_s[0] <= all_s <= result.simulated_s - ends_s[0]  # with the last step's checks
    assert result.summary["update_s"] > result.summary["step_s"]
    assert job().summary["update_s"] == job().summary["step_s"]


def test_left_out_gradients_are_counted_over_the_applied_updates_with_all_suspensions():
    result = job(LONG, PARTITIONED, STRAGGLERS, links(10, 10))
    due = 8 * sum(is_applied(result))
    missing = due - result.summary["updates_used"]
    assert any(row["rests"] for row in result.peers)
    assert result.summary["left_out_share"] == pytest.approx(missing / due)
    assert f"{missing} of {due} " in notice(result, "late_updates")


@cache
def summary_of(*faults, steps=10):
    changes = {"learning.model": {"name": "logistic", "params": {}}, "output.audit": False, "adversaries": []}
    changes |= {"peers.count": 7, "contracts.assumed_byzantine": 2, "protocol.steps": steps}
    changes["faults"] = [{"name": name, "peers": list(peers)} for name, peers in faults]
    run = simdfl.simulate("open_training", changes, seed=1, baselines=False)
    return run, finding(run._tables)


def test_the_summary_opens_with_skipped_updates_and_names_absent_data():
    run, said = summary_of(("straggler", (0, 1)), ("slow_link", (2, 3)))
    skipped = run.figures["skipped_steps"]
    assert said.startswith(f"{skipped} of {10 + skipped} updates"), "each skipped update is repeated"
    run, said = summary_of(("straggler", (5,)))
    assert said.startswith("The model")
    assert "14.3 % of the honest gradients" in said
    assert "peer 5 " in said
    assert "honest gradients" not in summary_of()[1]


def test_a_pause_that_a_grace_has_brought_forward_counts_from_its_beginning():
    """Two thin links are suspended, so the quorum needs the stragglers, and pauses long before its hour."""
    world, result = run_small(*JOB, LONG, STRAGGLERS, links(10, 10), "contracts.commit_s=3600")
    paused = {(fields["phase"], fields["round"]): fields["since"] for fields in events(world, "Paused")}
    begun = {}
    for block in world.chain.blocks:
        begun = {
            (f["phase"], f["round"]): block.timestamp_s for _, name, f in block.events if name == "Phase"
        } | begun
    ends_s = [min(at_s for at_s in begun.values() if at_s > since_s) for since_s in paused.values()]
    assert paused
    assert result.summary["paused_s"] == sum(ends_s) - sum(paused.values())


def test_the_bound_grows_with_each_pass_that_a_peer_makes_in_a_step():
    """A peer makes its own gradient and two checks. The bound has that twice, as a patience can double it."""
    usual, slow = (
        job(WHOLE, f"faults=[{{name: straggler, peers: [0], params: {{factor: {f}}}}}]") for f in (20, 22)
    )
    more_s = 2 * 3 * 20
    assert slow.summary["worst_step_s"] - usual.summary["worst_step_s"] == pytest.approx(1.046 * more_s, rel=0.02)


def test_recurring_fallbacks_name_the_compression_that_needs_no_sum():
    assert "stochastic" in notice(job(stallers("sabotage")), "fallbacks")


def test_qsgd_rounds_stochastically():
    changes = {"protocol.steps": 2, "protocol.name": "all_reduce"}
    theirs, ours = (
        simdfl.simulate("quick", changes | {"learning.compression.name": n}) for n in ("qsgd", "stochastic")
    )
    assert theirs.figures["trace_digest"] == ours.figures["trace_digest"]

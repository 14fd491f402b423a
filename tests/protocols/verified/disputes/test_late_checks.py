"""A checker's duty lasts for the whole window of challenges, and covers the steps that it has missed."""

from tests.support.interference import stay_offline_at
from tests.support.small_runs import NO_GRACE, build_small, events, removed

ONE_CHECKER = "protocol.checks=1"
LONG_STEPS = ("learning.nominal_parameters=1000", "learning.nominal_flops=3.125e+10", "peers.speed_spread=0")
"""A gradient takes 20 s, so that a challenge reaches the chain within the step in which it is sent."""
ATTACKER, ATTACKED_STEP = 9, 1


def lose_challenges_before(world, peer, step):
    """Let no challenge leave a peer until a step has opened."""
    submit = peer.chain.submit

    def submit_unless_early(contract, function, *arguments, **options):
        has_opened = any(fields["step"] >= step for fields in events(world, "StepOpened"))
        if function == "accuse" and not has_opened:
            return None
        return submit(contract, function, *arguments, **options)

    peer.chain.submit = submit_unless_early


def test_a_checker_still_challenges_in_the_last_step_of_the_window():
    schedule = f"start_step: {ATTACKED_STEP}, stop_step: {ATTACKED_STEP + 1}"
    attack = f"adversaries=[{{name: sign_flip, peers: [{ATTACKER}], {schedule}}}]"
    world = build_small(ONE_CHECKER, *LONG_STEPS, attack, "protocol.steps=12")
    last_step = ATTACKED_STEP + world.job.terms.window
    for peer in world.peers:
        lose_challenges_before(world, peer, last_step)
    result = world.run()
    assert removed(result, "banned", byzantine=True) == {ATTACKER}
    assert result.removals[0]["step"] >= last_step


def test_a_returning_peer_checks_the_steps_that_it_has_missed():
    world = build_small(NO_GRACE, ONE_CHECKER, "protocol.steps=10")
    stay_offline_at(world, [1, 2], 150, "StepOpened", step=3)
    result = world.run()
    assert events(world, "Rests")
    assert result.summary["recomputed_share"] == 1

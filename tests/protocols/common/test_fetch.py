"""The loop by which peers request what they lack."""

from simdfl.kernel import Environment
from simdfl.peers.fetch import backoff, fetch


def play(arrive_s, attempts=100, **ends):
    """Fetch items that arrive at these times; return the outcome, its time, and when what was asked for."""
    env, asked, pauses = Environment(), [], backoff(1.0)

    def ask(items):
        if len(asked) == attempts:
            return None
        asked.append((env.now, items))
        return env.now + next(pauses)

    life = fetch(
        env,
        lambda: [item for item, at_s in arrive_s.items() if at_s > env.now],
        ask,
        lambda items, at_s: env.until_time(min(at_s, max(arrive_s[item] for item in items))),
        **ends,
    )
    return env.run(env.process(life)), env.now, asked


def test_only_what_is_still_missing_is_asked_for_again_with_growing_pauses():
    assert play({"a": 0.5, "b": 5.0}) == (True, 5.0, [(0.0, ["a", "b"]), (1.0, ["b"]), (3.0, ["b"])])


def test_nothing_is_asked_for_that_is_there():
    assert play({"a": 0.0}, gives_up=lambda: True) == (True, 0.0, [])


def test_it_ends_at_its_deadline_when_sources_run_out_or_when_the_peer_gives_up():
    assert play({"a": 99.0}, until_s=2.0) == (False, 2.0, [(0.0, ["a"]), (1.0, ["a"])])
    assert play({"a": 99.0}, attempts=1) == (False, 1.0, [(0.0, ["a"])])
    assert play({"a": 99.0}, gives_up=lambda: True) == (False, 0.0, [])

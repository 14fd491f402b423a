"""A node's beacon gives all peers one output, which withholding changes only without secret sharing."""

from collections import defaultdict

import pytest

from simdfl.errors import UserError
from simdfl.protocols.node import Node
from tests.support.nodes import N, noticed_keys, run

STEPS = 2
SMALL = {"protocol.steps": STEPS, "protocol.validators": 3, "beacon.group": "ideal"}
COMMIT_REVEAL = {"beacon.scheme": "commit_reveal"}


def drawing(*changes, rounds=1, **arguments):
    """Return the run, and the draws on which all peers that got so far agree."""
    seen = defaultdict(set)

    class Drawing(Node):
        pattern = "all"
        has_beacon = True

        def run(self):
            for step in range(self.steps):
                for number in range(rounds):
                    draw = yield from self.beacon(**arguments)
                    seen[step, number].add(draw)
                self.finish(self.initial_weights)

    result = run(Drawing, SMALL, *changes)
    assert result.completed
    assert {len(draws) for draws in seen.values()} == {1}
    return result, [draws.pop() for draws in seen.values()]


def attack(name, *peers, **params):
    return {"adversaries": [{"name": name, "peers": list(peers), "params": params}]}


def outputs(draws):
    return [draw.output for draw in draws]


@pytest.mark.parametrize("scheme", ["pvss_ldei", "commit_reveal", "ideal"])
def test_each_round_has_a_new_output_and_distinct_validators(scheme):
    _, draws = drawing({"beacon.scheme": scheme}, rounds=2)
    assert len(set(outputs(draws))) == len({draw.rng().random() for draw in draws}) == 2 * STEPS
    assert {(len(set(draw.validators)), draw.faulty) for draw in draws} == {(3, ())}
    assert len({draw.validators for draw in draws}) > 1


def test_paired_outputs_do_not_depend_on_who_deals():
    paired = {"beacon.paired": True}
    result, draws = drawing(paired)
    assert outputs(draws) == outputs(drawing(paired, peers=[1, 4, 6])[1]) != outputs(drawing()[1])
    assert "beacon.paired" not in noticed_keys(result)
    assert "beacon.paired" in noticed_keys(drawing(paired, COMMIT_REVEAL)[0])


def test_a_round_takes_two_blocks_and_two_transactions_of_each_dealer():
    result, _ = drawing({"chain.block_time_s": 5})
    assert [row["calls"] for row in result.calls] == [2 * N * STEPS]
    assert result.summary["step_s"] == pytest.approx(2 * 5, abs=0.3)


def test_validators_come_from_the_given_dealers_and_the_others_follow():
    _, draws = drawing(peers=[1, 4, 6], validators=2)
    assert all(len(draw.validators) == 2 and set(draw.validators) < {1, 4, 6} for draw in draws)


@pytest.mark.parametrize(
    ("changes", "is_recovered"),
    [
        ({}, True),
        pytest.param({"beacon.group": "bls12_381"}, True, marks=pytest.mark.extended),
        (COMMIT_REVEAL, False),
    ],
)
def test_withheld_secrets_change_the_output_only_without_secret_sharing(changes, is_recovered):
    _, draws = drawing(changes, attack("withhold_reveal", 1, 5))
    assert {draw.faulty for draw in draws} == {(1, 5)}
    assert (outputs(draws) == outputs(drawing(changes)[1])) == is_recovered


def test_false_shares_do_not_change_a_recovered_secret():
    both = attack("withhold_reveal", 1)["adversaries"] + attack("bad_share", 0, 7)["adversaries"]
    assert outputs(drawing({"adversaries": both})[1]) == outputs(drawing()[1])


@pytest.mark.parametrize("name", ["invalid_dealing", "high_degree_dealing", "replayed_dealing", "copied_dealing"])
def test_a_false_transcript_makes_its_dealer_faulty(name):
    result, draws = drawing(attack(name, 2))
    assert draws[-1].faulty == (2,)
    assert not any(key.startswith(("adversaries", "beacon")) for key in noticed_keys(result))


@pytest.mark.parametrize(("false", "has_output"), [(3, True), (5, False)])
def test_there_is_no_output_with_fewer_valid_dealers_than_the_threshold(false, has_output):
    _, draws = drawing(attack("invalid_dealing", *range(false)))
    assert all(draws) == any(draws) == has_output


@pytest.mark.slow
def test_a_last_revealer_biases_commit_and_reveal_but_not_secret_sharing():
    def seats(*changes):
        _, draws = drawing({"protocol.steps": 120, "protocol.validators": 1}, *changes)
        return sum(draw.validators[0] < 3 for draw in draws)

    biasing = attack("bias_beacon", 0, 1, 2, stubborn=True)
    assert seats(biasing) == seats() == pytest.approx(120 * 3 / 8, abs=16)  # three standard deviations
    assert seats(biasing, COMMIT_REVEAL) > 80


def test_a_beacon_must_be_declared():
    class Undeclared(Node):
        def run(self):
            yield from self.beacon()

    with pytest.raises(UserError, match="has_beacon"):
        run(Undeclared)

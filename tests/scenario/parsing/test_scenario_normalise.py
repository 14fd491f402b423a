"""Values as people type them: equal meaning gives an equal digest, and what is ambiguous gets its cause."""

from __future__ import annotations

import io
import json
from contextlib import suppress
from fractions import Fraction

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simdfl.cli import main
from simdfl.errors import UserError, nearest
from simdfl.inputs.quantities import QuantityError, read_number
from simdfl.plugins.registry import bind
from simdfl.plugins.spelling import SYNONYMS, match
from simdfl.scenario import load, loads, schema_text, show
from simdfl.scenario.catalogue import CATALOGUE_FILE, KINDS_AT, names_at
from simdfl.scenario.from_python import load_given, plan_given
from simdfl.support.decoding import decode

SEEDED = settings(deadline=None, max_examples=150, derandomize=True)
BASE = "name: x\nadversaries: [{name: sign_flip, count: 2, params: {scale: 3}}]\n"
SAME = [
    ("adversaries.0.fraction=30%", "adversaries.0.fraction=0.3"),
    ("adversaries.0.fraction=1/4", "adversaries.0.fraction=0.25"),
    ("network.loss=0,7 %", "network.loss=0.007"),
    ("network.latency_ms=0.1 s", "network.latency_ms=100"),
    ("network.latency_ms=250µs", "network.latency_ms=0.25"),
    ("network.latency_ms=None", "network.latency_ms=null"),
    ("network.uplink_mbps=1 Gbit/s", "network.uplink_mbps=1000"),
    ("network.uplink_mbps=2 MB/s", "network.uplink_mbps=16"),
    ("network.uplink_mbps=500kbps", "network.uplink_mbps=0.5"),
    ("contracts.deposit_wei=1.000000000000000001 ETH", "contracts.deposit_wei=1000000000000000001"),
    ("contracts.reward_wei=3 gwei", "contracts.reward_wei=3000000000"),
    ("contracts.reporter_percent=10%", "contracts.reporter_percent=10"),
    ("contracts.vote_s=2 min", "contracts.vote_s=120"),
    ("protocol.canary_permille=5%", "protocol.canary_permille=50"),
    ("protocol.clip_radius=Infinity", "protocol.clip_radius=inf"),
    ("learning.nominal_parameters=1e9", "learning.nominal_parameters=1000000000"),
    ("learning.nominal_parameters=7B", "learning.nominal_parameters=7,000,000,000"),
    ("output.audit=No", "output.audit=false"),
    ("Network.Transport=TCP-Cubic", "network.transport=tcp_cubic"),
    ("learning.optimizer=Adam", "learning.optimiser.name=adam"),
    ("learning.optimizer.lr=1e-2", "learning.optimiser.learning_rate=0.01"),
    ("learning.batch-size=8", "learning.batch_size=8"),
    (
        "learning.model.params={Hidden: [1e2, 2k], activation: ReLU}",
        "learning.model.params={hidden: [100, 2000], activation: relu}",
    ),
    ("learning.dataset=CIFAR-10", "learning.dataset.name=cifar10"),
    ("learning.local_steps=5", "learning.local_steps.count=5"),
    ("learning.local_steps=none", "learning.local_steps=null"),
    ("topology=Erdos-Renyi", "topology.name=erdos_renyi"),
    ("peers=20", "peers.count=20"),
    ("protocol=BTARD", "protocol.name=btard"),
    ("protocol.aggregator=TrMean", "protocol.rule.name=trimmed_mean"),
    (
        "protocol.rule={name: NNM, then: CClip}",
        "protocol.rule={name: nnm, then: {name: centered_clip}}",
    ),
    ("protocol.rule=self_centered_clip", "protocol.rule.name=self_centred_clip"),
    ("attacks.0.name=ALIE", "adversaries.0.name=alie"),
    ("adversaries.0.name=SignFlip", "adversaries.0.name=sign_flip"),
    ("adversaries.0.params.Scale=4", "adversaries.0.params.scale=4"),
    (
        "faults=[{name: Late, count: 1, params: {Delay-S: 1500ms}}]",
        "faults=[{name: late, count: 1, params: {delay_s: 1.5}}]",
    ),
    ("faults={name: crash, count: 1}", "faults=[{name: crash, count: 1}]"),
    ("turns=[{peer: 0, step: 1, becomes: Leave}]", "turns=[{peer: 0, step: 1, becomes: leave}]"),
]


@pytest.mark.parametrize("typed, plain", SAME)
def test_equal_meaning_gives_an_equal_scenario(typed, plain):
    one, other = (loads(BASE, overrides=[change]) for change in (typed, plain))
    assert show(one.scenario) == show(other.scenario)
    assert one.digest == other.digest


def test_files_python_and_baselines_are_read_alike():
    plain = loads("name: x\ntopology: {name: ring}\nprotocol: {name: btard, steps: 1000}\nnetwork: {loss: 0.01}")
    typed = {
        "Name": "x",
        "topology": "Ring",
        "protocol": "BTARD",
        "protocol.steps": 1e3,
        "network": {"loss": "1%"},
    }
    assert load_given(typed, {}, None, None).digest == plain.digest
    text = "Name: x\ntopology: Ring\nprotocol.rounds: 1k\nProtocol: {name: btard}\nnetwork.loss: 1%\n"
    assert loads(text).digest == plain.digest
    with_baseline = loads(text + "baselines: {a: {Protocol: All-Reduce, topology.name: star}}")
    assert (with_baseline.baselines["a"].protocol.name, with_baseline.baselines["a"].protocol.steps) == (
        "all_reduce",
        1000,
    )


def test_a_change_meets_the_key_however_the_file_spells_it():
    text = "name: x\nlearning: {optimizer: {name: Adam, lr: 0.5, params: {B1: 0.8}}}\ntopology: Torus"
    changes = ["learning.optimiser.name=adam", "learning.optimiser.learning_rate=0.2", "topology.params.rows=2"]
    scenario = loads(text, overrides=changes).scenario
    assert (scenario.learning.optimiser.learning_rate, scenario.learning.optimiser.params) == (0.2, {"b1": 0.8})
    assert (scenario.topology.name, scenario.topology.params) == ("torus", {"rows": 2})


def test_what_was_valid_is_left_as_it_is():
    own = ["adversaries.0.params.Scale=30%", "adversaries.0.name=Mine:Sign-Flip"]
    group = loads(BASE, overrides=own).scenario.adversaries[0]
    assert (group.name, group.params) == ("Mine:Sign-Flip", {"Scale": "30%"})
    scenario = loads(
        "name: Ring\ndescription: 30%\ncontracts: {deposit_wei: 5.000}\nprotocol: {clip_radius: 2.000}\n"
        "learning: {model: {params: {hidden: [128,128]}}, optimiser: {params: {beta: 0.0}}}"
    ).scenario
    assert (scenario.name, scenario.description, scenario.contracts.deposit_wei) == ("Ring", "30%", 5)
    assert json.dumps([scenario.learning.model.params, scenario.learning.optimiser.params]) == (
        '[{"hidden": [128, 128]}, {"beta": 0.0}]'
    )


def test_a_sweep_holds_the_values_that_were_meant():
    grid = {"network.latency-ms": ["50ms", "0.1 s"], "protocol": ["BTARD", "all-reduce"]}
    plan = plan_given("quick", {"name": "x", "grid": grid, "set": {"topology": "ring"}})
    assert [tuple(run.varied.values()) for run in plan.runs] == [
        (latency, name) for latency in (50, 100) for name in ("btard", "all_reduce")
    ]
    assert list(plan.runs[0].varied) == plan.sweep.keys
    same = ["network.latency_ms=100", "protocol.name=all_reduce", "topology.name=ring"]
    assert plan.runs[-1].digest == load("quick", same).digest


@pytest.mark.parametrize(
    "line, key, cause",
    [
        ("protocol:\n  steps: 1,000", "protocol.steps", "write 1000 or 1"),
        ("protocol: {steps: 1,000}", "protocol.steps", "write 1000 or 1"),
        ("protocol: {steps: 2.000}", "protocol.steps", "write 2000 or 2"),
        ("network: {loss: 0,3}", "network.loss", "decimal point"),
        ("learning: {model: {params: {hidden: [1,024]}}}", "hidden", "write 1024 or 1.024"),
        ("learning:\n  model:\n    params:\n      hidden: 1,024", "hidden", "write 1024 or 1.024"),
        ("network: {uplink_mbps: 10 mb/s}", "uplink_mbps", "ambiguous"),
        ("chain: {block_time_s: 2m}", "block_time_s", "min or ms"),
        ("network: {Latency_ms: 5 MB}", "latency_ms", "does not fit"),
        ("network: {loss: 5}", "network.loss", "write 5% or 0.05"),
        ("adversaries: [{name: zero, fraction: 30}]", "fraction", "write 30% or 0.3"),
        ("adversaries: [{name: zero, count: 300%}]", "count", "is a share"),
        ("contracts: {vote_s: 1500ms}", "vote_s", "1.5 s"),
        ("learning: {optimiser: sgd, optimizer: adam}", "optimizer", "keep one"),
        ("optimizer: adam", "optimizer", "write learning.optimiser.name: adam"),
        ("Peers: {Count: 2}", "peers.count", "at least 4"),
    ],
)
def test_what_cannot_be_read_for_sure_gets_line_key_and_cause(line, key, cause):
    with pytest.raises(UserError) as caught:
        loads(f"name: x\n{line}", "x.yaml")
    place, _, sentence = str(caught.value).partition(": ")
    assert place.startswith(f"x.yaml:{2 + line.count(chr(10))} ")
    assert key in place
    assert cause in sentence


def test_a_value_that_is_replaced_need_not_be_readable():
    assert loads("name: x\nseed: 1,000", overrides=["seed=3"]).scenario.seed == 3


@pytest.mark.parametrize(
    "typed, known, meant",
    [
        ("non-iid", ["iid", "dirichlet"], "dirichlet"),
        ("zzz", ["iid"], None),
        ("Medain", ["mean", "median"], "median"),
        ("uplnk_mbps", ["downlink_mbps", "uplink_mbps"], "uplink_mbps"),
        ("dirichelt", ["iid", "dirichlet"], "dirichlet"),
    ],
)
def test_the_nearest_name_is_suggested(typed, known, meant):
    assert nearest(typed, known) == (f" (did you mean {meant!r}?)" if meant else "")


def test_every_registered_name_and_synonym_has_one_meaning():
    for key in KINDS_AT:
        names = names_at(key)
        for name in names:
            spellings = [name.upper(), name.replace("_", "-"), *SYNONYMS.get(name, "").split()]
            assert {match(spelling, names) for spelling in spellings} == {name}


def test_the_catalogue_is_up_to_date():
    from simdfl.catalogue import catalogue_text

    assert CATALOGUE_FILE.read_text(encoding="utf-8") == catalogue_text(), "run: python -m simdfl.catalogue"


def test_editors_take_units_and_short_forms_and_offer_names():
    schema = json.loads(schema_text())
    topology, network = schema["$defs"]["Topology"], schema["$defs"]["Network"]["properties"]
    assert "string" in topology["type"]
    assert "ring" in topology["properties"]["name"]["examples"]
    assert (network["loss"]["type"], network["loss"]["exclusiveMaximum"]) == (["number", "string"], 1)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32", "cp1252"])
def test_a_scenario_is_read_as_windows_saves_it(tmp_path, encoding):
    file = tmp_path / "x.yaml"
    file.write_bytes("name: x\r\ndescription: Zürich\r\nnetwork: {latency_ms: 5 µs}\r\n".encode(encoding))
    scenario = load(file).scenario
    assert (scenario.description, scenario.network.latency_ms) == ("Zürich", 0.005)


def test_gossip_needs_no_peers_for_validators():
    assert loads("name: x\nprotocol: gossip_sgd\npeers: 4").scenario.validators == 0
    with pytest.raises(UserError, match="validators"):
        loads("name: x\nprotocol: btard\npeers: 4")


@SEEDED
@given(
    st.text("0123456789.,_' -+e^/%kMBmsEx×µ²", max_size=12) | st.text(),
    st.sampled_from(["", "a_s", "a_wei"]),
    st.booleans(),
)
def test_any_text_gives_a_number_or_its_cause(text, key, whole):
    with suppress(QuantityError):
        assert type(read_number(text, key, whole)) in ((int,) if whole else (int, float))


@SEEDED
@given(st.integers(0, 10**15), st.integers(0, 6))
def test_a_unit_gives_the_float_that_the_bare_number_gives(digits, places):
    text = f"{digits}e-{places}"
    assert read_number(f"{text}%") == float(f"{digits}e-{places + 2}")
    assert read_number(f"{text} ETH", "a_wei", whole=True) == Fraction(text) * 10**18


@SEEDED
@given(st.binary(max_size=40))
def test_any_bytes_give_a_scenario_or_a_sentence(raw):
    with suppress(ValueError):
        text = decode(b"name: x\npeers: " + raw)
        with suppress(UserError):
            loads(text)


WORDS = st.sampled_from(["params", "name", "0", "Peers", "rule", "then", "protocol", "attacks", "count", "a.b"])
VALUES = st.recursive(
    st.sampled_from([None, True, 3, 2.0, "30%", "ring", "none", "1,000", "NNM"]),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(WORDS, inner, max_size=3),
    max_leaves=5,
)


@SEEDED
@given(st.lists(WORDS, min_size=1, max_size=4).map(".".join), VALUES)
def test_any_change_gives_a_scenario_or_a_sentence(key, value):
    with suppress(UserError):
        loaded = load_given("quick", {key: value}, None, None)
        assert loads(show(loaded.scenario)).digest == loaded.digest
    with suppress(UserError):
        plan_given("quick", {"name": "x", "grid": {key: [value]}})


def test_own_parameters_are_read_by_their_annotations():
    def own(wait_s: float = 0, width: int = 1, label: str = ""):
        return wait_s, width, label

    assert bind("own", own, {"Wait-S": "250ms", "width": 1e3, "label": "30%"}) == (0.25, 1000, "30%")
    with pytest.raises(UserError, match="ambiguous"):
        bind("own", own, {"width": "1,000"})
    with pytest.raises(UserError, match="keep one"):
        bind("own", own, {"width": 1, "Width": 2})


def test_a_rule_gets_its_defaults_under_any_spelling():
    from simdfl.aggregation import make_rule

    assert make_rule("MultiKrum", {"nb_byz": 2}, n=16, b=3).m == 12


def test_a_sweep_knows_a_key_in_two_spellings():
    with pytest.raises(UserError, match="varies twice"):
        plan_given("quick", {"name": "x", "Grid": {"peers.count": [6], "Peers.Count": [7]}})


def test_what_is_shown_is_utf_8_wherever_it_goes(monkeypatch):
    out = io.TextIOWrapper(io.BytesIO(), "cp1252", write_through=True)
    monkeypatch.setattr("sys.stdout", out)
    assert main(["run", "quick", "--set", "description=Zürich, α", "--show"]) == 0
    assert loads(out.buffer.getvalue().decode("utf-8")).scenario.description == "Zürich, α"


def test_a_sweep_over_amounts_has_them_as_whole_numbers():
    [run] = plan_given("quick", {"name": "x", "grid": {"contracts.deposit_wei": [32e18]}}).runs
    assert json.dumps(run.varied) == '{"contracts.deposit_wei": 32000000000000000000}'

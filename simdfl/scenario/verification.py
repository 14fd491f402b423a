"""The settings of verification that follow from a job, where its scenario does not state them.

The fields of these keys keep the defaults of the other protocols, which are also those of
``protocol.verification: sampled``. A job with stakes gets the strongest set that its data, arithmetic, chain and
stated keys allow. A derived value never counts as stated, so ``model_fields_set`` tells the two apart.
"""

from collections.abc import Iterator
from typing import Any

from pydantic import BaseModel

from simdfl.plugins.protocols import known_traits
from simdfl.scenario.applicability import DERIVED, can_convict, marked, needs_evidence, obstacle_to_pausing
from simdfl.scenario.fields import default_of, mistake

REPLAY_STEPS = 8
"""The period of replays: the steps within which a gradient can be challenged."""
GRACE_PERCENT = 25
VALIDATORS = 2


def derive(scenario: Any) -> None:
    """Give a scenario that is being validated the values of its unstated keys of verification."""
    for key in _derived_keys(scenario):  # a section may come from another scenario
        name, _, field = key.partition(".")
        section: type[BaseModel] = type(getattr(scenario, name))
        _offer(scenario, name, **{field: default_of(section, field)})
    if not _has_stakes(scenario):
        return
    _offer(scenario, "protocol", validators=min(VALIDATORS, (scenario.peers.count - 1) // 2))
    if scenario.protocol.verification == "sampled":
        return
    _offer(scenario, "protocol", spare_steps=scenario.protocol.steps)
    _derive_checks(scenario)
    if can_convict(scenario):
        _offer(scenario, "protocol", rollback_steps="auto")
    if obstacle_to_pausing(scenario) is None:
        _offer(scenario, "contracts", absence="pause")
    if scenario.contracts.absence == "pause":
        _offer(scenario, "contracts", grace_percent=GRACE_PERCENT)


def _derive_checks(scenario: Any) -> None:
    """Choose checkers for every gradient if they can recompute it, with replays of its state; else validators."""
    protocol, learning = scenario.protocol, scenario.learning
    stated = protocol.model_fields_set
    if learning.privacy.data == "private" or protocol.arithmetic.name == "tolerant":
        return
    if "checks" in stated and not protocol.checks:
        return
    needs_validators = protocol.canary_permille > 0 or ("validators" in stated and protocol.validators > 0)
    has_residual = learning.compression.feedback > 0
    has_all_checkers = "checks" not in stated or protocol.checks == "all"
    must_replay = has_residual and "checks" in stated  # if something prevents that, the job is refused
    can_replay = has_all_checkers and not needs_validators
    if must_replay or (can_replay and (has_residual or _has_moments(learning.local_steps))):
        _offer(scenario, "protocol", replay_steps=REPLAY_STEPS)
    if not needs_evidence(scenario):
        _offer(scenario, "protocol", checks="all")
        if not needs_validators:
            _offer(scenario, "protocol", validators=0)


def _has_moments(rounds: Any) -> bool:
    """Return whether a local optimiser has moments that nothing tells it to restart in each round."""
    if rounds is None or rounds.moments != "auto":
        return False
    return bool(rounds.optimiser.name != "sgd" or rounds.optimiser.params.get("momentum"))


def _offer(scenario: Any, name: str, **values: Any) -> None:
    """Set those keys of a section that are not stated. The section is copied, as scenarios may share it."""
    section = getattr(scenario, name).model_copy()
    vars(section).update({key: value for key, value in values.items() if key not in section.model_fields_set})
    vars(scenario)[name] = section


def check_checkers(scenario: Any) -> None:
    """Refuse stated checkers that cannot recompute a gradient."""
    if not (_has_stakes(scenario) and scenario.protocol.checks and needs_evidence(scenario)):
        return
    if scenario.learning.privacy.data == "private":
        why, instead = "lack the private samples", "learning.privacy.data: public"
    elif scenario.protocol.arithmetic.name == "tolerant":
        why, instead = "need the same bits on all devices", "protocol.arithmetic.name: portable"
    else:
        why, instead = "must replay the residual of error feedback", f"protocol.replay_steps: {REPLAY_STEPS}"
    raise mistake(
        f"checkers {why}; use {instead}, or leave protocol.checks out, and validators check a sample",
        ("protocol", "checks"),
    )


def check_rollbacks(scenario: Any) -> None:
    """Refuse stated rollbacks in a job that convicts nobody."""
    protocol = scenario.protocol
    if _has_stakes(scenario) and protocol.rollback_steps and not (protocol.validators or protocol.checks):
        raise mistake(
            "nobody is convicted without protocol.validators and protocol.checks; state one of them, or leave "
            "this out",
            ("protocol", "rollback_steps"),
        )


def check_grace(scenario: Any) -> None:
    """Refuse a stated grace in a job that does not pause."""
    contracts = scenario.contracts
    if _has_stakes(scenario) and contracts.grace_percent and contracts.absence != "pause":
        why, instead = obstacle_to_pausing(scenario) or ("this one penalises absence", "contracts.absence: pause")
        raise mistake(
            f"a grace needs a job that pauses, and {why}; use {instead}, or leave the grace out",
            ("contracts", "grace_percent"),
        )


def _derived_keys(scenario: BaseModel) -> list[str]:
    return marked(type(scenario), DERIVED)


def _has_stakes(scenario: Any) -> bool:
    return known_traits(scenario.protocol.name).has_stakes


def derived_values(scenario: Any) -> Iterator[tuple[str, Any]]:
    """Yield the keys of verification that a scenario does not state, with their values."""
    for key in _derived_keys(scenario):
        name, _, field = key.partition(".")
        section = getattr(scenario, name)
        if field not in section.model_fields_set:
            yield key, getattr(section, field)

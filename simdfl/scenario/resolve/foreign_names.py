"""Other libraries' names in a scenario, written out as registered names with parameters.

The tree stays as it is, since a baseline or a sweep may change it further.
What is validated, digested and stored holds only simdfl's names, and so keeps its meaning.
"""

from typing import Any

from simdfl.plugins.foreign import FOREIGN, SEARCHED, in_our_terms
from simdfl.scenario.catalogue import catalogue_key, names_at, names_of_kind
from simdfl.scenario.fields import Path
from simdfl.scenario.keys import NAME_KEYS
from simdfl.scenario.parsing.locate import NameRead, Tree


def written_out(tree: Tree) -> Tree:
    """Return a copy of a tidy scenario in simdfl's own terms.

    Raises
    ------
    UserError
        If another library's parameter has no equal here.
    """
    return Tree(_written_out(tree, tree.value, ()), tree.origins)


def _written_out(tree: Tree, value: Any, path: Path) -> Any:
    if path[-1:] in (("params",), ("baselines",)) or not isinstance(value, (dict, list)):
        return str(value) if isinstance(value, NameRead) else value
    if isinstance(value, list):
        return [_written_out(tree, item, (*path, index)) for index, item in enumerate(value)]
    section = {key: _written_out(tree, item, (*path, key)) for key, item in value.items()}
    for key in NAME_KEYS:
        name, params = section.get(key), section.get("params", {})
        if type(name) is str and isinstance(params, dict) and (known := names_at(catalogue_key((*path, key)))):
            if name in FOREIGN and FOREIGN[name].params is SEARCHED and not {"rule", "before"} & params.keys():
                params = _attacked_rule(tree) | params
            where = (*path, "params")
            section[key], params = in_our_terms(name, params, known, tree.origin(where).at(where))
            section |= {"params": params} if params else {}
    return section


def _attacked_rule(tree: Tree) -> dict[str, Any]:
    """Return the parameters that aim an attack at ``protocol.rule``, as ByzFL's benchmark does."""
    protocol, stages = tree.value.get("protocol"), []
    written = protocol.get("rule") if isinstance(protocol, dict) else None
    rule = _written_out(tree, written, ("protocol", "rule"))
    while isinstance(rule, dict):
        stages.append({"name": rule.get("name"), "params": rule.get("params", {})})
        rule = rule.get("then")
    if not stages or any(str(stage["name"]) not in names_of_kind("rules") for stage in stages):
        return {}
    return {"rule": stages[-1]["name"], "rule_params": stages[-1]["params"], "before": stages[:-1]}

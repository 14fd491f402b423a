"""A sweep continues in its folder although a later revision names its data in another way."""

import io
import json

import pytest

from simdfl.errors import UserError
from simdfl.execution.result_cache import ResultCache
from simdfl.execution.sweep import FINISHED, FORMAT, MARKER, check_folder, kept_entries
from simdfl.scenario.from_python import plan_given

SERVER = {"protocol.name": "parameter_server", "peers.count": 2}
ROWS = "dose,label\n0.5,0\n1.5,1\n"
DIGESTS = {
    "buffer": "c568f08713413ce5a7aa61d2abd7b8b9c32e677ac67787973e2c709e0a85021f",
    "varied buffer": "174f21fe4d67467a2ce6a9013491e73715f7edad3e785e17b13482c5bd5a3343",
    "samples": "6d0c9b73aa522466eb4b9848aa230e49ac12db215f71a442a21b6b30ebdcf7c6",
    "varied samples": "d6ec67eff59615948ab3ae1b5a2086cd2d9cb916d40f38b73ed757d7e39dedb1",
}
"""As commit 74aa99a7 gives them, with ``SIMDFL_CACHE=cache``."""


def plan_of(form, seeds=2):
    own = {"learning.privacy.data": "private", "learning.dataset": "own:data"}
    key = "learning.dataset.params.rows"
    forms = {
        "buffer": {"set": {"learning.dataset": io.StringIO(ROWS)}},
        "varied buffer": {"grid": {"learning.dataset": [io.StringIO(ROWS)]}},
        "samples": {"set": own | {key: list(range(40))}},
        "varied samples": {"set": own, "grid": {key: [list(range(40))]}},
    }
    return plan_given(SERVER, {"name": "study", "seeds": seeds} | forms[form])


@pytest.mark.parametrize("form", DIGESTS)
def test_a_sweep_over_data_in_memory_is_recognised_and_another_one_is_not(form, tmp_path, monkeypatch):
    monkeypatch.setenv("SIMDFL_CACHE", "cache")
    facts = {"format": FORMAT, "rules": "0.5.0.dev1", "sweep_digest": DIGESTS[form]}
    (tmp_path / MARKER).write_text(json.dumps(facts))
    with ResultCache(tmp_path / FINISHED) as kept:
        kept.keep("former-main", {"outcome": "completed"}, {})
    check_folder(tmp_path, plan_of(form))
    outdated = kept_entries(tmp_path, plan_of(form)).values()
    assert {entry.is_of_other_revision for entry in outdated} == {True}
    with pytest.raises(UserError, match="another sweep"):
        check_folder(tmp_path, plan_of(form, seeds=3))

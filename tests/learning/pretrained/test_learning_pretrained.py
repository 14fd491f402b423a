"""Pretrained bases: their files, their logits, their adapters, and what is refused."""

from __future__ import annotations

import hashlib
import json
import sys
from dataclasses import replace
from pathlib import Path

import jax
import ml_dtypes
import numpy as np
import pytest
from safetensors.numpy import save_file

from simdfl.errors import UserError
from simdfl.learning.datasets import load_dataset
from simdfl.learning.engine import kernels
from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.models import make_model
from simdfl.learning.pretrained.architectures import read_architecture
from simdfl.learning.pretrained.generation import continue_prompts
from simdfl.learning.pretrained.hub import Repository
from simdfl.learning.pretrained.tokens import SAMPLE
from simdfl.notices import collecting
from simdfl.rng import Rng
from tests.support.tiny_bases import CONFIGS, VARIANTS, random_tensors, write_base

X = (np.arange(32).reshape(2, 16) * 37 % 256).astype(np.float32)
OF_TRANSFORMERS = {
    "gpt2": [1.97034, 3.11355, 1.77149],
    "gpt2, untied": [0.04261, 1.91034, 0.96573],
    "llama": [-0.84678, 0.0222, -1.61333],
    "llama, biased": [-1.33379, -2.27155, 0.74548],
    "llama, linear": [-0.75413, -0.23698, -1.17038],
    "llama 3": [-1.6357, -0.80755, -1.51787],
}
"""The first logits after the last token of X[1], as transformers 5 computes them."""


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"))


def lora(base, context=16, **params):
    return make_model("pretrained", {"base": base, "rank": 2, **params}, (context,), 256)


def tokens(base, **params):
    params = {"tokenizer": base, "context": 16, "n_train": 20, "n_test": 5, **params}
    return load_dataset("tokens", params, Rng(1).stream("data"))


def first(model):
    return model.init(Rng(1).stream("init"))


def logits(model):
    return np.asarray(kernels.predict(model, first(model), X))


@pytest.mark.parametrize("variant", VARIANTS)
def test_new_adapters_leave_the_logits_of_the_base(variant, tmp_path):
    family, options = VARIANTS[variant]
    model = lora(write_base(tmp_path, family, **options))
    np.testing.assert_allclose(logits(model)[1, :3], OF_TRANSFORMERS[variant], atol=1e-4)


def test_an_adapter_is_a_low_rank_change_of_its_matrix(tmp_path):
    model = lora(write_base(tmp_path / "a", "llama"), alpha=6.0, targets=["k_proj", "mlp.down_proj"])
    flat = np.random.default_rng(1).normal(0, 0.2, model.n_parameters).astype(np.float32)
    adapters, merged = model.tensors(flat), random_tensors(CONFIGS["llama"])
    assert len(adapters) == 2 * 2 * 2
    for name in (name for name in adapters if "lora_A" in name):
        matrix = name.removeprefix("base_model.model.").replace(".lora_A", "")
        merged[matrix] += 3 * adapters[name.replace("lora_A", "lora_B")] @ adapters[name]
    other = write_base(tmp_path / "b", "llama")
    save_file(merged, tmp_path / "b" / "model.safetensors")
    np.testing.assert_allclose(kernels.predict(model, flat, X), logits(lora(other)), atol=1e-4)


def test_the_base_is_an_argument_of_the_compiled_program(base, tmp_path):
    model = lora(base)
    program = jax.make_jaxpr(kernels.predict)(model, first(model), X).eqns[-1].params["jaxpr"]
    assert (256, 16) in [variable.shape for variable in program.in_avals]
    assert sum(np.size(constant) for constant in program.consts) < 1000
    other = model.with_frozen(lora(write_base(tmp_path, seed=1)).frozen_arrays)
    assert other == model
    assert not np.allclose(logits(other), logits(model))
    assert jax.tree.leaves(jax.tree.structure(model).node_data()[1]) == []  # what caches keep alive


def test_shards_bfloat16_and_names_without_the_trunk_are_read(base, tmp_path):
    write_base(tmp_path)
    (tmp_path / "model.safetensors").unlink()
    tensors = {name.removeprefix("transformer."): t for name, t in random_tensors(CONFIGS["gpt2"]).items()}
    stored = {name: tensor.astype(ml_dtypes.bfloat16) for name, tensor in tensors.items()}
    stored["h.0.attn.bias"] = np.ones((1, 1, 32, 32), bool)
    places = {name: f"model-{at % 2}.safetensors" for at, name in enumerate(stored)}
    for file in set(places.values()):
        save_file({name: stored[name] for name in stored if places[name] == file}, tmp_path / file)
    (tmp_path / "model.safetensors.index.json").write_text(json.dumps({"weight_map": places}))
    model = lora(str(tmp_path))
    np.testing.assert_allclose(logits(model), logits(lora(base)), atol=0.1)
    files = {"config.json", "tokenizer.json", *places.values()}
    assert model.base_hashes == {f: hashlib.sha256((tmp_path / f).read_bytes()).hexdigest() for f in files}


@pytest.mark.parametrize(
    ("family", "key", "value", "named"),
    [
        ("gpt2", "model_type", "qwen2", "qwen2"),
        ("gpt2", "architectures", ["GPT2ForSequenceClassification"], "GPT2ForSequenceClassification"),
        ("gpt2", "scale_attn_by_inverse_layer_idx", True, "scale_attn_by_inverse_layer_idx"),
        ("gpt2", "scale_attn_weights", False, "scale_attn_weights"),
        ("gpt2", "add_cross_attention", True, "add_cross_attention"),
        ("gpt2", "activation_function", "mish", "mish"),
        ("gpt2", "n_layer", 10**9, "n_layer"),
        ("gpt2", "n_head", 3, "n_head"),
        ("gpt2", "n_embd", "16", "n_embd"),
        ("llama", "rope_scaling", {"type": "yarn", "factor": 2}, "yarn"),
        ("llama", "rope_parameters", {"rope_type": "dynamic"}, "dynamic"),
        ("llama", "rope_scaling", {"rope_type": "llama3"}, "rope_scaling.factor"),
        ("llama", "partial_rotary_factor", 0.5, "partial_rotary_factor"),
        ("llama", "quantization_config", {"bits": 4}, "quantization_config"),
        ("llama", "auto_map", {"AutoModel": "own.Model"}, "auto_map"),
        ("llama", "num_key_value_heads", 3, "num_key_value_heads"),
    ],
)
def test_what_is_not_implemented_is_refused_by_name(family, key, value, named):
    with pytest.raises(UserError, match=named):
        read_architecture(CONFIGS[family] | {key: value})


@pytest.mark.parametrize(
    ("name", "tensor"),
    [
        ("transformer.ln_f.bias", None),
        ("transformer.ln_f.bias", np.zeros(15, np.float32)),
        ("transformer.ln_f.bias", np.zeros(16, np.int8)),
        ("transformer.h.0.attn.q_norm.weight", np.zeros(16, np.float32)),
    ],
)
def test_weights_that_do_not_fit_the_configuration_are_refused_by_name(name, tensor, tmp_path):
    write_base(tmp_path)
    tensors = random_tensors(CONFIGS["gpt2"]) | {name: tensor}
    save_file({key: value for key, value in tensors.items() if value is not None}, tmp_path / "model.safetensors")
    with pytest.raises(UserError, match=name.removeprefix("transformer.")):
        lora(str(tmp_path))


@pytest.mark.parametrize("file", ["config.json", "model.safetensors", "tokenizer.json"])
@pytest.mark.parametrize("content", [None, b"", b"[1]", b"\xff" * 40])
def test_a_missing_or_damaged_file_is_named(file, content, tmp_path):
    write_base(tmp_path)
    (tmp_path / file).unlink()
    if content is not None:
        (tmp_path / file).write_bytes(content)
    with pytest.raises(UserError, match=file):
        GradientEngine(lora(str(tmp_path)), tokens(str(tmp_path)), 2)


def test_an_index_names_no_file_outside_its_folder(tmp_path):
    write_base(tmp_path)
    (tmp_path / "inner").mkdir()
    index = {"weight_map": {"wte.weight": "../model.safetensors"}}
    (tmp_path / "inner" / "model.safetensors.index.json").write_text(json.dumps(index))
    with pytest.raises(UserError, match="weight_map"):
        Repository(str(tmp_path / "inner")).weight_files()


@pytest.mark.parametrize(
    ("params", "named"),
    [
        ({"targets": ["q_proj"]}, "attn.c_attn"),
        ({"targets": ["proj"]}, "proj"),
        ({"targets": []}, "targets"),
        ({"rank": 0}, "rank"),
        ({"rank": 17}, "rank"),
        ({"alpha": 0.0}, "alpha"),
        ({"context": 33}, "32 tokens"),
    ],
)
def test_impossible_parameters_are_refused(base, params, named):
    with pytest.raises(UserError, match=named):
        lora(base, **params)


def test_targets_are_ends_of_names_as_in_peft(base):
    assert [dense.name for dense in lora(base, targets=["c_proj"]).adapted] == ["attn.c_proj", "mlp.c_proj"]
    assert len(lora(base, targets=["all-linear"]).adapted) == len(lora(base, targets="all-linear").adapted) == 4
    assert lora(base, targets="c_proj").adapted == lora(base, targets=["c_proj"]).adapted


def test_half_precision_and_other_tokens_are_refused(base, tmp_path):
    with pytest.raises(UserError, match="bfloat16"):
        replace(lora(base), precision="bfloat16")
    other = Path(write_base(tmp_path), "tokenizer.json")
    other.write_text(other.read_text().replace('"!": 0', '"!": 1').replace('"\\"": 1', '"\\"": 0'))
    characters = load_dataset("python_reference", {"context": 16, "n_train": 2}, Rng(1).stream("data"))
    for data in (tokens(str(tmp_path)), characters):
        with pytest.raises(UserError, match="tokenizer"):
            GradientEngine(lora(base), data, 2)


def test_a_missing_library_names_the_extra(base, monkeypatch):
    monkeypatch.setitem(sys.modules, "tokenizers", None)
    with pytest.raises(UserError, match=r"simdfl\[pretrained\]"):
        tokens(base)


@pytest.mark.parametrize("failure", [OSError, type("RemoteProtocolError", (Exception,), {})])
def test_a_name_is_found_in_the_cache_and_a_failed_download_is_one_sentence(failure, tmp_path, monkeypatch):
    commit = "a" * 40
    folder = write_base(tmp_path / "models--some--model" / "snapshots" / commit)
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path))

    def unreachable(*arguments, **options):
        raise failure("no route\nand more")

    monkeypatch.setattr("huggingface_hub.hf_hub_download", unreachable)
    assert lora("some/model", revision=commit).base_hashes == lora(folder).base_hashes
    with pytest.raises(UserError, match=r"some/other.*no route\)"):
        lora("some/other")
    with pytest.raises(UserError, match="neither a folder"):
        lora(str(tmp_path / "absent"))


def test_a_revision_of_a_folder_is_noticed(base):
    with collecting() as notices:
        lora(base, revision="main")
        tokens(base, revision="main")
    assert [notice.split()[0] for notice in notices] == [
        f"learning.{key}.params.revision" for key in ("model", "dataset")
    ]


def test_generation_follows_the_logits_after_the_last_token_of_a_sliding_window(base, monkeypatch):
    monkeypatch.setattr("simdfl.learning.pretrained.generation.TOP_K", 1)
    model, data = lora(base), tokens(base, prompts=["The peers "])
    written = data.vocabulary.encode("The peers ")
    whole = jax.jit(lambda model, x: model.apply(first(model), x))
    for _ in range(16):
        seen = written[-16:]
        written.append(int(whole(model, np.resize(np.float32(seen), (1, 16)))[0, len(seen) - 1].argmax()))
    assert continue_prompts(model, first(model), data, Rng(1).stream("text")) == [
        data.vocabulary.decode(written[10:])
    ]


def test_tokens_are_windows_of_the_text(base):
    data = tokens(base, n_train=None, n_test=None)
    beginning = data.vocabulary.decode([*data.x_train[0].astype(int), data.y_train[0]])
    assert beginning == SAMPLE.read_text("utf-8")[:17]
    assert data.prompts[0] == data.vocabulary.decode(data.x_test[0, :6].astype(int))
    with pytest.raises(UserError, match="prompts"):
        tokens(base, prompts=["longer than sixteen tokens"])


def test_the_sample_text_is_the_one_that_stored_runs_have_bound():
    assert hashlib.sha256(SAMPLE.read_bytes()).hexdigest()[:16] == "3c5f6ed6256c1be7"


def test_large_vocabularies_are_scored_in_pieces(base, monkeypatch):
    model, data = lora(base), tokens(base)
    whole = GradientEngine(model, data, 2).evaluate(first(model))
    monkeypatch.setattr("simdfl.learning.model.LOGITS_BYTES", 3 * 4 * 16 * 256)
    assert model.scored_together == 3
    assert GradientEngine(model, data, 2).evaluate(first(model)).loss == pytest.approx(whole.loss, rel=1e-5)


def test_an_output_matrix_that_differs_from_the_tied_embedding_is_used(tmp_path):
    base = write_base(tmp_path, tie_word_embeddings=False, activation_function="gelu", n_inner=20)
    config = json.loads((tmp_path / "config.json").read_text())
    (tmp_path / "config.json").write_text(json.dumps(config | {"tie_word_embeddings": True}))
    with collecting() as notices:
        np.testing.assert_allclose(logits(lora(base))[1, :3], OF_TRANSFORMERS["gpt2, untied"], atol=1e-4)
    assert len(notices) == 1


@pytest.mark.parametrize("take", [dict.pop, dict.get])
def test_tied_matrices_may_be_stored_under_the_name_of_the_output(take, tmp_path):
    base, tensors = write_base(tmp_path), random_tensors(CONFIGS["gpt2"])
    tensors["lm_head.weight"] = take(tensors, "transformer.wte.weight")
    save_file(tensors, tmp_path / "model.safetensors")
    with collecting() as notices:
        np.testing.assert_allclose(logits(lora(base))[1, :3], OF_TRANSFORMERS["gpt2"], atol=1e-4)
    assert not notices


def test_a_revision_may_have_slashes_but_not_leave_the_cache(tmp_path, monkeypatch):
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path))
    cache = tmp_path / "models--some--model"
    folder = write_base(cache / "snapshots" / ("a" * 40))
    (cache / "refs/refs/pr").mkdir(parents=True)
    (cache / "refs/refs/pr/1").write_text("a" * 40)
    assert Repository("some/model", "refs/pr/1").cached_folder() == Path(folder)
    assert Repository("some/model", "refs/../refs/pr/1").cached_folder() is None


def test_bos_begins_every_window_and_prompt(base, tmp_path, monkeypatch):
    file = Path(write_base(tmp_path, "llama"), "tokenizer.json")
    special, text = {"SpecialToken": {"id": "<s>", "type_id": 0}}, {"Sequence": {"id": "A", "type_id": 0}}
    tokenizer = json.loads(file.read_text())
    tokenizer["model"]["vocab"]["<s>"] = 256
    tokenizer["post_processor"] = {
        "type": "TemplateProcessing",
        "single": [special, text, special],
        "pair": [text, {"Sequence": {"id": "B", "type_id": 1}}],
        "special_tokens": {"<s>": {"id": "<s>", "ids": [256], "tokens": ["<s>"]}},
    }
    file.write_text(json.dumps(tokenizer))
    data, plain = tokens(str(tmp_path), bos=True), tokens(str(tmp_path), context=15)
    for marked, bare in ((data.x_train, plain.x_train), (data.x_test, plain.x_test)):
        assert marked.tolist() == [[256, *row] for row in bare]
    assert np.array_equal(data.y_train, plain.y_train)
    seen = []
    monkeypatch.setattr(kernels, "predict", lambda model, params, x, at: seen.append(x[0, 0]) or np.ones((1, 99)))
    continue_prompts(None, None, data, Rng(1).stream("text"))
    assert set(seen) == {256}
    with collecting() as notices:
        assert np.array_equal(tokens(base, bos=True).x_train, tokens(base).x_train)
    assert len(notices) == 1

"""The model card of an export. Of a run's own words it holds only checked names, and literals in code blocks."""

import json
import math
from typing import Any

import yaml

from simdfl import __version__
from simdfl.auditing.exported import STATEMENT, Exported
from simdfl.auditing.inspection import Outcome
from simdfl.auditing.report import as_record, as_text, reach_of
from simdfl.data.loaders.bag_of_words import BUCKETS, HASHING, LENGTH
from simdfl.data.sparse_rows import SparseRows
from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.pretrained.hub import HUB_NAME
from simdfl.results.export.trained import Trained

SIMULATED = (
    "**The peers were simulated.** One process ran all of them, and every key follows from the run's seed. So "
    "an audit can show that the weights follow from the declared data and settings, but not that independent "
    "parties agreed on them."
)
NOT_AUDITED = "Verdict: **not audited**. The run has published no chain, so nothing binds these weights."
LOAD_ADAPTER = """from peft import PeftModel
from transformers import AutoModelForCausalLM

base = AutoModelForCausalLM.from_pretrained({base}, dtype="float32")
model = PeftModel.from_pretrained(base, "THIS_FOLDER")"""
LOAD_TENSORS = """from safetensors.numpy import load_file

tensors = load_file("THIS_FOLDER/model.safetensors")"""
TEXT_INPUTS = """from sklearn.feature_extraction.text import HashingVectorizer

vectoriser = HashingVectorizer(
{parameters})
classes = {classes}


def inputs(texts):
    return ({length} * vectoriser.transform(texts)).astype("float32")"""
TEXT_OUTPUTS = """def outputs(texts):
    return inputs(texts) @ tensors["layers.0.weight"] + tensors["layers.0.bias"]"""
TEXT_CLASSES = """def predict(texts):
    return [classes[number] for number in outputs(texts).argmax(axis=1)]"""


def make_card(trained: Trained, export: Exported, outcome: Outcome | None) -> str:
    """Return the text of ``README.md``."""
    is_adapter = export.adapter_config is not None
    what = "A LoRA adapter" if is_adapter else "A model"
    base = _base_on_hub(trained, export)
    source = '"FOLDER_OF_THE_BASE"' if base is None else f'"{base}", revision="{trained.base_commit}"'
    parts = [
        f"---\n{yaml.safe_dump(_metadata(export, base), sort_keys=False)}---",
        f"# {what} from a simulated federated training run",
        *(f"**{advice}**" for advice in settled_advice(outcome)),
        f"It has {trained.model.n_parameters:,} trained parameters, and was exported by simdfl {__version__}.",
        SIMULATED,
        "## Use",
        _block("python", LOAD_ADAPTER.format(base=source) if is_adapter else LOAD_TENSORS),
        *_from_texts(trained),
        *_target_scale(trained),
        "## Evaluation",
        _evaluation(trained),
        "## Audit",
        *([NOT_AUDITED] if outcome is None else _audit(outcome)),
        "## Training",
        f"The settings of the job; `{STATEMENT}` has the hashes of base and data.",
        _block("json", json.dumps(trained.declared["configuration"], indent=2)),
    ]
    return "\n\n".join(parts) + "\n"


def settled_advice(outcome: Outcome | None) -> list[str]:
    """Return the sentence that points to the settled weights, if a conviction came too late for these."""
    if outcome is None or (undoing := outcome.undoing) is None or undoing.is_of_settled or not undoing.is_late:
        return []
    if outcome.verdict == "clean":  # all their gradients are known to be valid
        return []
    step = undoing.settled_step
    which = f"those with which step {step} began" if step else "still untrained, as the job was too short"
    return [
        "Take the settled weights instead of these, with simdfl export --settled: a conviction came too late to "
        f"be undone, so these can hold invalid gradients. The settled weights are {which}."
    ]


def _base_on_hub(trained: Trained, export: Exported) -> str | None:
    name = str((export.adapter_config or {}).get("base_model_name_or_path", ""))
    return name if trained.base_commit is not None and HUB_NAME.fullmatch(name) else None


def _metadata(export: Exported, base: str | None) -> dict[str, Any]:
    metadata: dict[str, Any] = {"tags": ["simdfl", "federated-learning"]}
    if export.adapter_config is None:
        return metadata
    metadata |= {"library_name": "peft", "pipeline_tag": "text-generation", "tags": [*metadata["tags"], "lora"]}
    return metadata | ({"base_model": base, "base_model_relation": "adapter"} if base else {})


def _block(language: str, text: str) -> str:
    return f"```{language}\n{text.rstrip()}\n```"


def _from_texts(trained: Trained) -> list[str]:
    """Return the code that turns texts into the model's inputs, and for a linear model into its predictions."""
    data = trained.data
    if not (isinstance(data.x_train, SparseRows) and data.x_train.has_words):
        return []
    parameters = "".join(f"    {key}={value!a},\n" for key, value in HASHING.items())
    classes = list(data.class_names or range(data.n_classes))
    code = [TEXT_INPUTS.format(parameters=parameters, classes=ascii(classes), length=LENGTH)]
    about = "This turns a list of texts into the model's inputs. Join several columns of texts with a blank."
    if others := data.input_shape[0] - BUCKETS:
        about += f" Put the {others} features of the table's other columns before them."
    elif trained.model.name == "logistic":
        code += [TEXT_OUTPUTS, TEXT_CLASSES] if data.has_classes else [TEXT_OUTPUTS]
    return [about, _block("python", "\n\n\n".join(code))]


def _target_scale(trained: Trained) -> list[str]:
    if (scale := trained.data.target_scale) is None:
        return []
    return [
        f"In the targets' own unit, predictions are `{list(scale.mean)} + {list(scale.deviation)} * outputs`."
    ]


def _evaluation(trained: Trained) -> str:
    found = GradientEngine(trained.model, trained.data, 1).evaluate(trained.weights)
    figures = {"loss": found.loss, **(found.metrics or {"accuracy": found.accuracy})}
    if trained.data.is_text and found.loss < math.log(1e30):
        figures["perplexity"] = math.exp(found.loss)
    rows = [f"| {name} | {value:.6g} |" for name, value in figures.items()]
    return "\n".join([f"| on {len(trained.data.y_test):,} held-out samples | |", "| --- | --- |", *rows])


def _audit(outcome: Outcome) -> list[str]:
    settled = " --settled" if outcome.request.settled else ""
    record = as_record(outcome)
    verdict = f"Verdict: **{outcome.verdict}**, at level {outcome.request.level}."
    return [
        " ".join([verdict, *(reach_of(record) if outcome.is_derived else ()), "The report:"]),
        _block("text", as_text(outcome)),
        "Anybody can edit this card. This checks the run's folder, and ties these files to its chain:",
        _block("sh", f"simdfl audit RUN --model THIS_FOLDER --head {outcome.head}{settled}"),
    ]

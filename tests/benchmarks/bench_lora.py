"""One LoRA gradient of a pretrained model: simdfl's engine against torch with peft.

Run ``python tests/benchmarks/bench_lora.py [--base NAME] [--batch 2] [--context 64] [--rounds 5]`` with the
extras ``pretrained`` and ``peers``. Both compute in float32 on one thread, with the same adapters and batches.
Processor times are of one process, in turns; the ratio of their medians is what counts. The goal is at most 1.25.
"""

from __future__ import annotations

import argparse
import statistics
import time
from collections.abc import Callable
from importlib import import_module
from importlib.util import find_spec

import_module("simdfl")  # it sets the threads of numpy and jax

import numpy as np  # noqa: E402

from simdfl.data.dataset import Dataset  # noqa: E402
from simdfl.learning.engine.gradients import GradientEngine  # noqa: E402
from simdfl.learning.pretrained.lora import Lora, pretrained  # noqa: E402
from simdfl.learning.pretrained.tokens import load_tokens  # noqa: E402
from simdfl.learning.sampling import batch_indices  # noqa: E402
from simdfl.rng import Rng  # noqa: E402

TOLERANCE = 1e-3
Work = Callable[[bytes], np.ndarray]


def by_peft(base: str, model: Lora, data: Dataset, flat: np.ndarray, batch: int) -> Work:
    """Return what computes the flat gradient of a batch seed with torch."""
    import peft
    import torch
    import transformers

    torch.set_num_threads(1)
    network = transformers.AutoModelForCausalLM.from_pretrained(base, dtype=torch.float32)
    config = peft.get_peft_config(model.peft_config(base, None) | {"inference_mode": False})
    network = peft.get_peft_model(network, config).eval()
    peft.set_peft_model_state_dict(network, {name: torch.tensor(t) for name, t in model.tensors(flat).items()})
    trained = [network.get_parameter(name.replace(".weight", ".default.weight")) for name in model.piece_names]

    def gradient(seed: bytes) -> np.ndarray:
        chosen = batch_indices(seed, data.n_train, batch)
        rows = torch.tensor(np.column_stack([data.x_train[chosen], data.y_train[chosen]])).long()
        logits = network(rows[:, :-1], use_cache=False).logits
        loss = torch.nn.functional.cross_entropy(logits.flatten(0, 1), rows[:, 1:].flatten())
        return torch.cat([part.flatten() for part in torch.autograd.grad(loss, trained)]).numpy()

    return gradient


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--base", default="HuggingFaceTB/SmolLM2-135M-Instruct")
    for name, default in (("batch", 2), ("context", 64), ("rounds", 5)):
        parser.add_argument(f"--{name}", type=int, default=default)
    arguments = parser.parse_args()
    if find_spec("peft") is None:
        print("skipped: install the extra peers")
        return
    rng = Rng(1).stream("benchmark")
    data = load_tokens(rng, None, tokenizer=arguments.base, context=arguments.context)
    model = pretrained(data.input_shape, data.n_classes, base=arguments.base)
    flat = model.init(rng) + rng.normal(0, 0.01, model.n_parameters).astype(np.float32)
    engine = GradientEngine(model, data, arguments.batch)
    state = engine.put(flat)
    works = {
        "simdfl": lambda seed: engine.request(state, seed).value(),
        "torch with peft": by_peft(arguments.base, model, data, flat, arguments.batch),
    }
    times_s: dict[str, list[float]] = {name: [] for name in works}
    for number in range(1 + arguments.rounds):
        found = []
        for name, work in works.items():
            started_s = time.process_time()
            found.append(work(bytes([number])))
            times_s[name].append(time.process_time() - started_s)
        difference = np.linalg.norm(found[0] - found[1]) / np.linalg.norm(found[1])
        assert difference < TOLERANCE, f"the gradients differ by {difference:.1e} of their length"
    medians_s = [statistics.median(taken[1:]) for taken in times_s.values()]
    for (name, taken), median_s in zip(times_s.items(), medians_s):
        print(f"{name:<16} {median_s:.2f} s a gradient; the first took {taken[0]:.1f} s")
    print(f"ratio {medians_s[0] / medians_s[1]:.2f}; the gradients differ by {difference:.1e} of their length")


if __name__ == "__main__":
    main()

"""Coverage-guided fuzzing of everything that reads a stranger's file; needs ``pip install -e ".[fuzz]"``.

``python tests/fuzz/fuzz_reading.py [--seeds RUN_FOLDER] [-runs=N] [libFuzzer's options] CORPUS`` feeds each
reader with bytes of atheris' choosing, beginning with the files of a published run. The readers may return or
raise ``Unusable``; anything else, and anything that takes long or much memory, is a finding: atheris writes the
input to a file and ends with an error.
"""

from __future__ import annotations

import gzip
import sys
import tempfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import atheris

with atheris.instrument_imports(
    include=["simdfl.auditing", "simdfl.support.canonical", "simdfl.support.canonical_bytes"]
):
    from simdfl.auditing.certificate import read_certificate
    from simdfl.auditing.findings import Unusable
    from simdfl.auditing.published import open_published
    from simdfl.auditing.reading import parse_json, read_json, read_lines, read_weights

N_PARAMETERS = 5
NAME = "input.bin"


def readers(folder: Path) -> list[Callable[[bytes], Any]]:
    """Return what is fuzzed: functions of the bytes of one file."""
    file = folder / NAME

    def written(data: bytes, name: str = NAME) -> None:
        (folder / name).write_bytes(data)

    def run(data: bytes) -> None:
        """Read manifest, deployment and blocks; a zero byte stands between them."""
        for name, part in zip(("manifest.json", "deployment.json", "chain.jsonl.gz"), data.split(b"\0", 2)):
            written(gzip.compress(part) if name.endswith("gz") else part, name)
        for _ in open_published(folder).blocks("chain"):
            pass

    def lines(data: bytes) -> None:
        written(data)
        for _ in read_lines(folder, NAME):
            pass

    def weights(data: bytes) -> None:
        written(data)
        read_weights(folder, NAME, N_PARAMETERS)

    def json_file(data: bytes) -> None:
        written(data)
        read_json(folder, NAME, "simdfl.manifest.v3")

    def certificate(data: bytes) -> None:
        written(data)
        read_certificate(file)

    def packed_lines(data: bytes) -> None:
        lines(gzip.compress(data))

    def text(data: bytes) -> None:
        parse_json(NAME, data)

    return [text, lines, packed_lines, weights, run, json_file, certificate]


def write_seeds(run_folder: Path, corpus: Path) -> None:
    """Write a published run's files as first inputs; the last byte of an input chooses its reader."""
    corpus.mkdir(parents=True, exist_ok=True)
    texts = [(run_folder / name).read_bytes() for name in ("manifest.json", "deployment.json")]
    lines = b"".join(gzip.decompress((run_folder / "chain.jsonl.gz").read_bytes()).splitlines(True)[:9])
    header = f"{{'descr': '<f4', 'fortran_order': False, 'shape': ({N_PARAMETERS},), }}".ljust(117) + "\n"
    vector = b"\x93NUMPY\x01\x00" + len(header).to_bytes(2, "little") + header.encode() + bytes(4 * N_PARAMETERS)
    seeds = [texts[0], gzip.compress(lines), lines, vector, b"\0".join([*texts, lines]), texts[0]]
    for reader, data in enumerate(seeds):
        (corpus / f"seed_{reader}").write_bytes(data + bytes([reader]))


def main() -> None:
    """Fuzz until libFuzzer's limits or a finding."""
    if "--seeds" in sys.argv:
        at = sys.argv.index("--seeds")
        write_seeds(Path(sys.argv[at + 1]), Path(sys.argv[-1]))
        del sys.argv[at : at + 2]
    with tempfile.TemporaryDirectory() as place:
        known = readers(Path(place))

        def one_input(data: bytes) -> None:
            provider = atheris.FuzzedDataProvider(data)
            reader = known[provider.ConsumeIntInRange(0, len(known) - 1)]
            with suppress(Unusable):
                reader(provider.ConsumeBytes(provider.remaining_bytes()))

        atheris.Setup(sys.argv, one_input)
        atheris.Fuzz()


if __name__ == "__main__":
    main()

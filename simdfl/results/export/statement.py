"""An in-toto statement with SLSA provenance: these files are the outcome of that run.

It is not signed and claims no SLSA level. ``simdfl audit --model`` is what ties the files to the chain.

References
----------
in-toto attestation framework, Statement v1. SLSA provenance v1.
"""

from typing import Any

from simdfl import __version__
from simdfl.auditing.inspection import Outcome
from simdfl.results.export.trained import Trained

Descriptor = dict[str, Any]


def make_statement(
    trained: Trained, outcome: Outcome | None, files: list[Descriptor], weights: list[Descriptor]
) -> dict[str, Any]:
    """Return the statement about the exported `files`; `weights` describes the run's ``model.npy``."""
    hashes = {f"base/{name}": digest for name, digest in trained.model.base_hashes.items()}
    hashes |= {f"code/{name}": digest for name, digest in trained.declared.get("code", {}).items()}
    dependencies = [{"name": name, "digest": {"sha256": digest}} for name, digest in hashes.items()]
    dependencies.append({"name": "dataset", "digest": {"simdflMerkleRoot": trained.data.merkle_root().hex()}})
    details: dict[str, Any] = {
        "builder": {"id": "urn:simdfl:simulator", "version": {"simdfl": __version__}},
        "byproducts": weights,
    }
    if outcome is not None:
        details["metadata"] = {"invocationId": outcome.head}
    definition = {
        "buildType": "urn:simdfl:run:v1",
        "externalParameters": trained.declared,
        "resolvedDependencies": dependencies,
    }
    return {
        "_type": "https://in-toto.io/Statement/v1",
        "subject": files,
        "predicateType": "https://slsa.dev/provenance/v1",
        "predicate": {"buildDefinition": definition, "runDetails": details},
    }

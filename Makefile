VERSION := $(shell cat .python-version)
PYTHON ?= python$(VERSION)
VENV := .venv
BIN := $(VENV)/bin
TORCH := 2.16.0
SPECIFICATIONS := 2.20.0
NVCC := 13.5.79.post1
TORCH_INDEX ?= https://download.pytorch.org/whl/cpu

HAS_VERSION := -c 'import sys; sys.exit("%d.%d" % sys.version_info[:2] != "$(VERSION)")'

PIP := PYTHONWARNINGS=ignore $(BIN)/python -m pip install --quiet --no-compile
INSTALL := $(PIP) --constraint constraints.txt
# pip would compile the libraries on one core, and their own tests too. Like pip, this passes over the few files that
# are no valid Python.
COMPILE := PYTHONWARNINGS=ignore $(BIN)/python -m compileall -qq -j 0 -x 'site-packages/.*/tests/' $(VENV)/lib || true

# More options for the tiers, as in: make test OPTIONS=--slowest-files=10
OPTIONS :=
PYTEST := $(BIN)/python -m pytest $(OPTIONS)
RESUME := --passed=build/release-check.txt
COMMIT = $(shell git rev-parse HEAD)

# Status 5 means that pytest has found no test, as it may in a part of a tier.
OR_NONE := || test $$? = 5

# Live peers keep real deadlines, so their tests run alone.
define all_tiers
	$(PYTEST) -n 2 -m "quick or extended" $(1) $(OR_NONE)
	$(PYTEST) -m "slow and not extended" tests/live $(1) $(OR_NONE)
	$(PYTEST) -n 2 -m "slow and not real and not extended" --ignore=tests/live $(1) $(OR_NONE)
endef

# Python keeps what it has compiled, also where the environment, as in many containers, says that it should not:
# reading all tests takes half as long then.
export PYTHONDONTWRITEBYTECODE :=

.PHONY: demo test extended attacks slow affected releases share live-share outside gpu-compiler release-check compare machines real live lint bench docs diagrams constraints clean

# The stamps make both targets idempotent: nothing is installed twice unless the requirements change.
$(VENV)/.installed: .python-version pyproject.toml constraints.txt
	@test -x $(BIN)/python || $(PYTHON) $(HAS_VERSION) || { \
		echo "simdfl needs Python $(VERSION); install it, or name it, as in: make demo PYTHON=/path/to/python"; exit 2; }
	test -x $(BIN)/python || $(PYTHON) -m venv $(VENV)
	@$(BIN)/python $(HAS_VERSION) || { echo "$(VENV) has another Python than $(VERSION); delete that folder"; exit 2; }
	$(INSTALL) --upgrade pip
	$(INSTALL) -e .
	$(COMPILE)
	touch $@

# Ethereum's execution specifications ask for coincurve, which has no build for this Python; tests/evm replaces it.
$(VENV)/.installed-dev: $(VENV)/.installed
	$(INSTALL) -e ".[dev,evm]"
	$(PIP) --no-deps ethereum-execution==$(SPECIFICATIONS)
	$(COMPILE)
	touch $@

$(VENV)/.installed-docs: $(VENV)/.installed
	$(INSTALL) -e ".[docs]"
	$(COMPILE)
	touch $@

$(VENV)/.installed-live: $(VENV)/.installed
	$(INSTALL) -e ".[live]"
	touch $@

# The CPU build, as the default one brings gigabytes of CUDA on Linux. PyTorch's index is asked if pip's own lack it.
# The default build serves where neither has one, as on a Mac.
$(VENV)/.installed-torch: $(VENV)/.installed
	$(INSTALL) "torch==$(TORCH)+cpu" 2>/dev/null || \
		$(INSTALL) --extra-index-url $(TORCH_INDEX) "torch==$(TORCH)+cpu" 2>/dev/null || $(INSTALL) "torch==$(TORCH)"
	$(COMPILE)
	touch $@

# torch is there first, so that no library brings its CUDA build.
$(VENV)/.installed-outside: $(VENV)/.installed-torch tests/outside/requirements.txt tests/outside/without-dependencies.txt
	$(INSTALL) -e ".[pretrained,privacy]" pytest pytest-timeout hypothesis
	$(PIP) --requirement tests/outside/requirements.txt
	$(PIP) --no-deps --requirement tests/outside/without-dependencies.txt
	touch $@

# XLA's CUDA compiler without cuDNN and cuBLAS, in the version of jaxlib. Nothing for TPUs belongs here: their library
# asks a cloud's metadata service when it is loaded.
$(VENV)/.installed-compiler: $(VENV)/.installed
	$(INSTALL) -e ".[pretrained,privacy]" pytest pytest-timeout hypothesis flatbuffers nvidia-cuda-nvcc==$(NVCC) \
		jax-cuda13-plugin==$$($(BIN)/python -c 'import jaxlib; print(jaxlib.__version__)')
	touch $@

demo: $(VENV)/.installed
	$(BIN)/simdfl run byzantine_30pct

# The tiers are in tests/tiers.toml, and CONTRIBUTING.md explains them.
test: $(VENV)/.installed-dev
	$(PYTEST) -n 2 -m quick

extended: $(VENV)/.installed-dev $(VENV)/.installed-torch
	$(PYTEST) -n 2 -m extended

# All cases of the slow attacks on protocols and audits.
# Then the randomised adversary must find attacks by itself, where a defence is switched off.
attacks: $(VENV)/.installed-dev
	$(BIN)/python -m pytest -n 2 -m "slow and not real" tests/protocols tests/auditing
	$(BIN)/python -m pytest -n 2 -m slow -k without_a_rule tests/freeplay

slow: $(VENV)/.installed-dev $(VENV)/.installed-torch
	$(BIN)/python -m pytest -n 2 -m "slow and not real" --ignore=tests/live
	$(BIN)/python -m pytest -m slow tests/live
	$(MAKE) docs

# The tests of all tiers that the changes since a commit can affect, uncommitted ones too: make affected WITH=main
affected: $(VENV)/.installed-dev $(VENV)/.installed-torch
	mkdir -p build
	$(BIN)/python -m tests.support.affected $(or $(WITH),main) > build/affected.txt
	$(call all_tiers,--files=build/affected.txt)

# What `make test` leaves of the tests of stored releases.
releases: $(VENV)/.installed-dev
	$(PYTEST) -n 2 -m "not quick" tests/releases

# The part of the longer tiers that the commit chooses. The slow tests of other machines install untested
# versions: not here.
share: $(VENV)/.installed-dev $(VENV)/.installed-torch
	$(PYTEST) -n 2 -m "extended or (slow and not real)" --share=$(COMMIT) --rotate=$(COMMIT) \
		-k "not (test_machines.py and slow)" --ignore=tests/live --ignore=tests/releases $(OR_NONE)

# The same of the live tests. CI runs all of test_live_job.py on the result of `make live`.
live-share: $(VENV)/.installed-dev
	$(PYTEST) -m "extended or slow" --share=$(COMMIT) tests/live --ignore=tests/live/test_live_job.py $(OR_NONE)

# The comparisons with outside libraries, in an environment of their own. A library that is missing fails them.
outside:
	.ci/provide simgrid
	$(MAKE) build/outside/.installed-outside VENV=build/outside
	build/outside/bin/python -m pytest $(OPTIONS) -m slow --no-skips @tests/outside/tests.txt

# The programs of real runs meet XLA's CUDA compiler; no GPU is needed. simdfl itself chooses the flags.
gpu-compiler:
	$(MAKE) VENV=build/compiler build/compiler/.installed-torch build/compiler/.installed-compiler
	env -u JAX_PLATFORMS -u XLA_FLAGS build/compiler/bin/python -m pytest $(OPTIONS) -m slow --no-skips tests/compiler

# Everything but `make real`. Started again, it skips the tests that have passed on the same code.
release-check: $(VENV)/.installed-dev $(VENV)/.installed-docs $(VENV)/.installed-torch
	.ci/provide chromium
	.ci/provide firefox
	$(BIN)/python -m simdfl.live.requirements
	$(MAKE) lint live
	$(MAKE) outside OPTIONS="$(OPTIONS) $(RESUME)"
	$(MAKE) gpu-compiler OPTIONS="$(OPTIONS) $(RESUME)"
	$(call all_tiers,$(RESUME))
	$(MAKE) docs

# The results of this working tree against those of a commit, both computed here: make compare WITH=main
compare: $(VENV)/.installed
	$(BIN)/python -m tests.digests.compare $(or $(WITH),HEAD)

# The run and the test vectors in spec/, with other settings and libraries, and on an emulated arm64.
machines: $(VENV)/.installed-dev
	$(BIN)/python -m pytest -n 2 -m "" tests/machines

real: $(VENV)/.installed-dev
	$(BIN)/python -m pytest -n 0 -s -m "real and not slow" tests/real

# The module installs anvil from npm into the environment, unless there is one already.
# With checkers and rollbacks, the audit must find the model clean, whichever validators are drawn.
live: $(VENV)/.installed-live
	$(BIN)/python -m simdfl.live.requirements
	rm -rf build/live
	$(BIN)/simdfl live live_small --set protocol.checks=all --set protocol.rollback_steps=auto --out build/live
	$(BIN)/simdfl audit build/live --level 2

lint: $(VENV)/.installed-dev
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy

bench: $(VENV)/.installed-dev
	for script in tests/benchmarks/bench_*.py; do PYTHONPATH=. $(BIN)/python $$script || exit 1; done

# Every code cell is executed; an error, a warning or a dead link ends the build. The comparison with ByzFL needs the
# extra `peers`; without it its cell says so.
docs: $(VENV)/.installed-docs $(VENV)/.installed-torch
	rm -rf build/docs
	$(BIN)/sphinx-build --jobs auto --fresh-env --fail-on-warning --builder html docs build/docs
	@echo "Open build/docs/index.html"

# Draws the diagrams whose sources have changed. It needs Graphviz and PlantUML.
diagrams:
	$(PYTHON) docs/diagrams/draw.py

# The newest versions that pyproject.toml allows, for every platform. Run .ci/run before you commit them.
constraints:
	$(PYTHON) -m venv build/uv
	build/uv/bin/python -m pip install --quiet --upgrade uv
	echo "tokenizers<0.24 # as transformers needs, in the extra peers" > build/uv/bounds.txt
	build/uv/bin/uv pip compile pyproject.toml --quiet --upgrade --universal --python-version $(VERSION) --no-annotate \
		--constraint build/uv/bounds.txt \
		--extra dev --extra docs --extra evm --custom-compile-command "make constraints" --output-file constraints.txt

clean:
	rm -rf $(VENV) runs build *.egg-info

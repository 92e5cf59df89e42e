# Development tasks. `make` lists the targets.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
STAMP := $(VENV)/.installed
PYTEST := $(BIN)/python -m pytest -q
# Wire tests mostly wait. Each test module runs on one worker, so that its servers start only once.
WORKERS := -n 5 --dist loadfile --no-loadscope-reorder
# The builds for other Pythons come first, to use the CPU time that the wire tests leave. Short tests come last, so
# that all workers finish together. House tests are part of check.
TESTS := $(addprefix tests/,pythons released wire faults compat bench support sim laws types modules unit spec)
# These tests also run on nodes without the compiled data plane.
PURE_TESTS := tests/wire/test_node_sockets.py tests/wire/test_node_clients.py
# Allow bytecode caching: recompiling three hundred modules doubles a node's start-up time.
export PYTHONDONTWRITEBYTECODE :=
# Extra arguments for pytest or the bench: make unit ARGS="-k listpack -x"
ARGS ?=

.PHONY: help
help: ## list the targets
	@awk 'BEGIN { FS = ":.*## " } /^[a-z-]+:.*## / { printf "  %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

##: setting up

.PHONY: setup
setup: $(STAMP) ## create .venv and install shardkv with its test dependencies
	@:

# Sources that are compiled when the checkout is installed.
COMPILED := $(shell find shardkv nodes -name '*.pyx' -o -name '*.pxd' -o -name '*.pxi' -o -name '*.h')

$(STAMP): pyproject.toml hatch_build.py $(COMPILED)
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11))' || \
	  { echo "shardkv needs Python 3.11 or later (make PYTHON=/path/to/python3.11 setup)" >&2; exit 1; }
	@$(BIN)/python -c '' 2>/dev/null || $(PYTHON) -m venv --clear $(VENV) || \
	  { echo "python3 -m venv failed (Debian package: python3-venv)" >&2; exit 1; }
	@echo "installing into $(VENV)"
	@export PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_ROOT_USER_ACTION=ignore PIP_NO_INPUT=1; \
	  $(BIN)/python -m pip install -qq --upgrade 'pip>=25.1'; \
	  $(BIN)/python -m pip install -qq --editable . --group test
	@$(BIN)/python -c 'import shardkv.engine.lane.core' 2>/dev/null || \
	  echo "the data plane is not compiled, so nodes are slower (SHARDKV_COMPILED=1 make -B setup says why)" >&2
	@touch $@

# External programs for the tests and the bench: Redis's servers and tools, and a browser.
.PHONY: tools
tools: setup
	@$(BIN)/python -m tests.support.redis_tools
	@$(BIN)/python -m tests.support.oracle
	@$(BIN)/python -m tests.support.browser_tools

##: quality

.PHONY: check
check: setup ## formatting, lint, types, layers, repository rules
	$(BIN)/ruff format --check --output-format=concise .
	$(BIN)/ruff check --quiet .
	$(BIN)/mypy --no-error-summary
	@echo lint-imports; report=$$($(BIN)/lint-imports --no-cache) || { echo "$$report"; exit 1; }
	$(PYTEST) tests/house $(ARGS)

.PHONY: format
format: setup ## format the code
	$(BIN)/ruff format --quiet .
	$(BIN)/ruff check --quiet --fix .

.PHONY: test
test: setup tools check ## everything that must pass before a commit lands
	HYPOTHESIS_PROFILE=ci $(PYTEST) $(WORKERS) --second-try -m "not long" $(TESTS) $(ARGS)
	SHARDKV_PURE=1 $(PYTEST) $(WORKERS) --second-try -m "not long" $(PURE_TESTS) $(ARGS)

.PHONY: pythons
pythons: setup ## the data plane and its laws on the other Pythons (minutes)
	$(PYTEST) -n 2 tests/pythons/test_every_python.py $(ARGS)

.PHONY: wheels
wheels: setup tools ## build and test this machine's wheels, into dist; ARGS="-k 3.13" for one
	$(PYTEST) tests/pythons/test_wheels.py $(ARGS)

.PHONY: unit
unit: setup ## unit tests, in process
	$(PYTEST) -m "not long" tests/unit $(ARGS)

.PHONY: spec
spec: setup ## command behaviour tests, in process
	$(PYTEST) -m "not long" tests/spec $(ARGS)

.PHONY: sim
sim: setup ## simulated clusters; NODES=1000 SEED=7 choose one
	$(if $(SEED),SEED=$(SEED) )$(if $(NODES),NODES=$(NODES) )$(PYTEST) tests/sim $(ARGS)

.PHONY: compat
compat: setup tools ## compare with recorded replies and the real redis-server
	$(PYTEST) -m "not long" tests/compat $(ARGS)

.PHONY: laws
laws: setup tools ## property-based tests with many examples (minutes)
	HYPOTHESIS_PROFILE=laws $(PYTEST) tests/laws $(ARGS)

.PHONY: wire
wire: setup tools ## real node processes and real clients
	$(PYTEST) -m "not long" tests/wire $(ARGS)

.PHONY: wire-long
wire-long: setup tools ## the wire tests that take minutes
	$(PYTEST) -m long tests/wire tests/released $(ARGS)

.PHONY: faults
faults: setup tools ## crash tests of file operations, and lost writes compared with Redis Cluster (minutes)
	$(PYTEST) -m long tests/faults tests/unit $(ARGS)
	$(BIN)/python -m tests.faults.boundaries
	$(BIN)/python -m tests.faults
	$(BIN)/python -m tests.faults.storm

.PHONY: bench
bench: setup tools ## side by side with redis-server: throughput and CPU, held to the budget
	$(BIN)/python -m tests.bench $(ARGS)

.PHONY: projects
projects: setup tools ## the test suites of eight public projects on redis-server, a node and in process (downloads; minutes)
	$(BIN)/python -m tests.projects $(ARGS)

.PHONY: shape
shape: setup ## list the longest modules and functions (never fails)
	@$(BIN)/python -m tests.house.shape $(ARGS)

##: using

.PHONY: docs
docs: setup ## write the generated references: commands, options, metrics, redis.conf
	@write() { $(BIN)/python -m "$${@:2}" >$(VENV)/reference && mv $(VENV)/reference "docs/$$1"; }; \
	  write commands.md shardkv.engine.reference; write options.md shardkv.engine.reference options; \
	  write redis.conf shardkv.engine.reference conf; write metrics.md shardkv_node.metrics.reference

.PHONY: cluster
cluster: setup ## start a local cluster: three primaries, three replicas, ports 7000 to 7005
	@$(BIN)/python -m shardkv_cli.local start --dir cluster --port 7000 $(ARGS)

.PHONY: cluster-stop
cluster-stop: setup ## stop the local cluster
	@$(BIN)/python -m shardkv_cli.local stop --dir cluster

.PHONY: clean
clean: ## remove build output, caches and .venv
	@find shardkv nodes -name '*.so' -delete
	@rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache build dist
	@find . -name __pycache__ -type d -prune -exec rm -rf {} +

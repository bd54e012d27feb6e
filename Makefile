# Everything a person or CI calls. `make help` lists it.
PYTHON ?= python3
VENV := .venv/bin
TOOLS := $(PYTHON) -m tools

# Containers often forbid bytecode. Each process would then compile every module again.
unexport PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help
.PHONY: help venv test test-integration test-long test-changed test-full test-lab test-histories lint docs demo demo-metal demo-down bench bench-ansible bench-bmc bench-daily bench-failures bench-lifecycle bench-netboot bench-release bench-scale bench-simulated bench-volumes lock

help:  ## this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

demo:  ## six virtual servers, from powered off to a running swarm (as root)
	@$(TOOLS) demo

demo-metal:  ## one emulated server, installed over the network (as root)
	@$(TOOLS) demo-metal

demo-down: venv  ## destroy the demos and remove them; downloads and builds stay cached
	@$(VENV)/metalswarm demo down

venv:  ## the Python environment, from requirements.lock
	@$(TOOLS) venv >/dev/null

test:  ## lint, unit, BMC and simulator tests, and the main engine tests; needs no root
	@$(TOOLS) test $(if $(MINUTES),--minutes $(MINUTES))

test-integration:  ## the other engine tests, the browser, and the main path on virtual servers (as root)
	@$(TOOLS) test --suite integration $(if $(MINUTES),--minutes $(MINUTES))

test-long:  ## the long tests (as root); MINUTES=15 sets a time budget
	@$(TOOLS) test --suite long $(if $(MINUTES),--minutes $(MINUTES))

test-changed:  ## test-full without the long tests that have passed on their present sources; stories always run (as root)
	@$(TOOLS) test --changed

test-full:  ## every test (as root); resumes after an interruption
	@$(TOOLS) test --full

test-lab:  ## tests on virtual servers of one directory: make test-lab FOLDER=metalswarm/swarm
	$(if $(FOLDER),,$(error name a folder of the source: make test-lab FOLDER=metalswarm/swarm))
	@$(TOOLS) test --folder $(FOLDER)

test-histories: venv  ## 10,000 random histories of a simulated cluster; SEED=10000 takes the next ones
	@$(VENV)/python -m tests.simulator --histories 10000 --seed $(or $(SEED),0) --jobs 2

# The floating address has a digest of this script in the state, so even a new comment would update each of its hosts.
# It reads its variables from a file on the host (SC1091, SC2154), splits lists of ports and fields into words
# (SC2046, SC2086), and quotes a command for another shell (SC2016).
FLOATING := metalswarm/features/floating/floating.sh
SCRIPTS = $(filter-out $(FLOATING),$(shell find metalswarm components providers -name '*.sh'))

lint: venv  ## format, lint, types, complexity, import rules, shell scripts, workflows
	@$(VENV)/ruff check .
	@$(VENV)/ruff format --check .
	@$(VENV)/mypy
	@$(VENV)/python -m tools.complexity
	@$(VENV)/lint-imports --no-cache
	@"$$($(TOOLS) shellcheck)" $(SCRIPTS)
	@"$$($(TOOLS) shellcheck)" --exclude=SC1091,SC2016,SC2046,SC2086,SC2154 $(FLOATING)
	@$(VENV)/lint-imports --no-cache tools/import-cycles.toml
	@"$$($(TOOLS) actionlint)" .github/workflows/*.yml metalswarm/project/workflows/*.yml

docs: venv  ## rewrite the generated references, and build the manual in build/manual
	@UPDATE_GOLDEN=1 $(VENV)/python -m pytest -q tests/unit/docs/test_references.py
	@$(VENV)/mkdocs build

bench: venv  ## measure the first update into docs/benchmarks.md (as root)
	@$(VENV)/python -m bench

bench-ansible: venv  ## measure changes of a cluster beside an Ansible playbook into docs/benchmarks.md (as root)
	@$(VENV)/python -m bench.ansible

bench-bmc: venv  ## measure 300 BMCs beside ipmitool and Ansible into docs/benchmarks.md (as root)
	@$(VENV)/python -m bench.bmc

bench-daily: venv  ## measure a release, its preview and its image transfer into docs/benchmarks.md (as root)
	@$(VENV)/python -m bench.daily

bench-lifecycle: venv  ## measure changes of a cluster into docs/benchmarks.md (as root)
	@$(VENV)/python -m bench.lifecycle

bench-netboot: venv  ## measure installations over the network into docs/benchmarks.md (as root)
	@$(VENV)/python -m bench.netboot

bench-release: venv  ## measure the release of one changed line beside Docker's commands into docs/benchmarks.md (as root)
	@$(VENV)/python -m bench.release

bench-scale: venv  ## measure stacks of hundreds of hosts into docs/benchmarks.md
	@$(VENV)/python -m bench.scale

bench-simulated: venv  ## count the calls for 50 and 500 simulated hosts into docs/benchmarks.md
	@$(VENV)/python -m bench.simulated

bench-failures: venv  ## measure the downtime and lost writes of each failure into docs/failures/downtime.md (as root)
	@$(VENV)/python -m bench.failures $(EVENTS)

bench-volumes: venv  ## measure the downtime of a volume move into docs/benchmarks.md (as root)
	@$(VENV)/python -m bench.volumes

# The build backend is locked too. crypt-r would need a C compiler, and only an unused part of virt-firmware imports it.
lock: venv  ## requirements.lock anew from pyproject.toml, with the newest versions that it allows
	@$(VENV)/python -c 'import tomllib; print(*tomllib.load(open("pyproject.toml", "rb"))["build-system"]["requires"], sep="\n")' | \
		$(VENV)/uv pip compile --quiet --upgrade --generate-hashes --extra dev --no-emit-package crypt-r \
		--custom-compile-command "make lock" --output-file requirements.lock pyproject.toml -

# rs3gw: `make` lists the targets. tests/parts.py says which tests there are, and when they run.
SHELL := /bin/bash
VENV := .venv
PYTHON ?= python3
BIN := $(VENV)/bin
DEMO := .demo
RUN_PARTS := $(BIN)/python -m tests.tools.run_parts
COMPILE := $(BIN)/uv pip compile --quiet --universal --python-version 3.15 --no-emit-index-url --custom-compile-command "make lock"
# Static checks import the settings; they need a key that nobody uses and no database of a node.
LINT_ENV := env RS3GW_DATA_DIR=$(CURDIR)/.mypy_cache/data RS3GW_SECRET_KEY=for-static-checks-only-0123456789abcdef RS3GW_DATABASE_URL=sqlite:///$(CURDIR)/.mypy_cache/lint.sqlite3

# Without compiled modules, each process compiles the project again: a second of every start.
unexport PYTHONDONTWRITEBYTECODE

include .ci/environments.mk

.DEFAULT_GOAL := help
.PHONY: $(shell sed -nE 's/^([a-z0-9-]+):.*/\1/p' Makefile)

##@ Start here

run: setup ## start the demo: two regions with sample data; WORDS=--no-writes keeps it still
	@$(BIN)/python manage.py demo --dir $(DEMO) $(WORDS)

stop: ## stop the demo
	@$(BIN)/python manage.py devcluster down --dir $(DEMO)

setup: $(VENV)/.installed ## install what the project needs into .venv
	@$(BIN)/python -m compileall -q -j0 manage.py rs3gw cluster replication

test: setup ## plain pytest: three real nodes and a second region, units, properties, simulations
	$(BIN)/python -m pytest -q

##@ Change the code

fmt: setup ## format the code
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

lint: setup ## check format, style, types, layers and migrations
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(LINT_ENV) $(BIN)/mypy rs3gw cluster replication
	$(BIN)/lint-imports --no-logo
	$(LINT_ENV) $(BIN)/python manage.py check
	$(LINT_ENV) $(BIN)/python manage.py makemigrations --check --dry-run

docs: setup ## write the tables of the manual that come from the code
	@$(LINT_ENV) $(BIN)/python -m tests.tools.docs

site: .venv-site/.installed ## build the manual's site into .site/html and check its links; WORDS=--help lists options
	@.venv-site/bin/python -m tests.tools.manual_site $(WORDS)

##@ More tests

test-part: setup ## list the parts of the tests; PART="tls failover" runs some, WORDS="-k killed" adds arguments
	@$(RUN_PARTS) $(PART) --words="$$WORDS"

test-all: setup ## run all that a release needs, in hours; goes on where it stopped; needs root and micromamba
	@$(RUN_PARTS) --all

test-tools: setup ## install the servers, clients and the browser that the other tests need; needs root and micromamba
	bash .ci/apt.sh
	$(INSTALL_PROGRAMS)
	@$(MAKE) --no-print-directory --silent .venv-clients/.installed .clients/.installed .venv-site/.installed

life: setup ## live the whole product for MINUTES=10; SEED=7 replays, ON=sqlite or postgresql uses real processes, WORDS=--help
	$(if $(ON),bash .ci/apt.sh)
	$(BIN)/python -m tests.life $(SEED) $(if $(MINUTES),--minutes $(MINUTES)) $(if $(ON),--on $(ON)) $(WORDS)

bench: setup ## measure, and write the manual's table; WHAT=regions chooses another benchmark, BEFORE=commit only compares, WORDS=--help
	@$(RUN_PARTS) bench-$(or $(WHAT),cluster) --words="$(if $(BEFORE),--before $(BEFORE),--write-docs) $$WORDS"

##@ Release

lock: setup ## pin the dependencies of pyproject.toml and the clients from PyPI
	$(COMPILE) pyproject.toml --generate-hashes --extra nats --output-file requirements.txt
	$(COMPILE) pyproject.toml --generate-hashes --constraint requirements.txt --extra dev --output-file requirements-dev.txt
	$(COMPILE) tests/clients/requirements.in --no-annotate --output-file tests/clients/requirements.txt
	$(COMPILE) tests/tools/manual_site/requirements.in --generate-hashes --output-file tests/tools/manual_site/requirements.txt

release: setup ## build wheel, chart, archives for machines without a network, images and checksums, into dist/
	bash .ci/conda.sh kubernetes-helm
	bash docker/release.sh

clean: ## remove environments, caches and build output
	rm -rf $(VENV) .venv-* .site .machines dist .clients .programs .programs-bench $(DEMO) .mypy_cache .ruff_cache .import_linter_cache .hypothesis .lives .test-all .coverage .coverage-html

help:
	@awk -F ':.*## ' '/^##@ / { printf "%s%s\n", groups++ ? "\n" : "", substr($$0, 5) } \
		/^[a-z0-9-]+:.*## / { printf "  %-12s%s\n", $$1, $$2 }' Makefile

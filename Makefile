# rs3gw: `make` lists the targets.
SHELL := /bin/bash
VENV := .venv
CLIENTS := .venv-clients
PYTHON ?= python3
BIN := $(VENV)/bin
PYTEST := $(BIN)/python -m pytest
DEMO := .demo
S3_ENDPOINT_TESTS := $(addprefix tests/integration/,replication/regions/s3_endpoints replication/regions/importing storage/s3_bodies)
COMPILE := $(BIN)/uv pip compile --quiet --universal --python-version 3.11 --no-emit-index-url --custom-compile-command "make lock"
BENCH_OUTPUT := $(if $(BEFORE),--before $(BEFORE),--write-docs)
# Static checks import the settings; they need a key that nobody uses and no database of a node.
LINT_ENV := env RS3GW_SECRET_KEY=for-static-checks-only-0123456789abcdef RS3GW_DATABASE_URL=sqlite:///$(CURDIR)/.mypy_cache/lint.sqlite3

# Without compiled modules, each process compiles the project again: a second of every start.
unexport PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help
.PHONY: $(shell sed -nE 's/^([a-z0-9-]+):.*/\1/p' $(MAKEFILE_LIST))

##@ Start here

run: setup ## start the demo: two regions with sample data; WORDS=--no-writes keeps it still
	@$(BIN)/python manage.py demo --dir $(DEMO) $(WORDS)

stop: ## stop the demo
	@$(BIN)/python manage.py devcluster down --dir $(DEMO)

test-fast: setup ## style and unit tests, in 2 minutes; PACKAGE=s3 adds its integration tests
	@$(BIN)/python -m tests.run $@ $(addprefix --package ,$(PACKAGE))

test: setup ## static checks, tests on SQLite, real nodes, clients from PyPI
	@$(BIN)/python -m tests.run $@

fmt: setup ## format the code
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

##@ Static checks, and more tests

test-all: setup all-clients .venv-3.14/.installed .venv-lowest/.installed ## what `make test` leaves out; needs root and micromamba
	@$(BIN)/python -m tests.run $@

test-ci: setup all-clients .venv-3.14/.installed ## the part of that which CI has time for
	@$(BIN)/python -m tests.run $@

lint: style ## format, style, types, layers, migrations
	$(LINT_ENV) $(BIN)/mypy rs3gw cluster replication
	$(BIN)/lint-imports --no-logo
	$(LINT_ENV) $(BIN)/python manage.py check
	$(LINT_ENV) $(BIN)/python manage.py makemigrations --check --dry-run

style: setup ## format and style only
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .

audit: setup .venv-schema/.installed ## check the dependencies for known vulnerabilities
	$(BIN)/python -m tests.audit

##@ One kind of test

unit: setup ## unit tests, without a database
	$(PYTEST) tests/unit tests/test_*.py

property: setup ## property tests by Hypothesis, with new examples each time
	$(PYTEST) tests/property --hypothesis-profile new

simulate: setup ## the seeded simulator; SEED=n replays one, SCHEDULES=n runs as many
	RS3GW_SIM_SCHEDULES=$(or $(SCHEDULES),2000) $(PYTEST) tests/simulation \
		$(if $(SEED),-s -k "deletes_stay_deleted_and")

integration: setup apt programs ## integration tests on SQLite
	$(PYTEST) tests/integration

integration-postgres: setup apt programs ## integration tests on a temporary PostgreSQL server
	$(PYTEST) tests/integration --database postgres

probe: setup apt programs ## end-to-end tests with real node processes
	$(PYTEST) tests/probe

machines: setup debian ## the guide, the images and compose files on Debian with systemd and Podman, as root
	$(PYTEST) tests/machines $(WORDS)

browser: setup apt ## the admin in a real browser
	$(PYTEST) tests/browser

clients: all-clients ## all S3 clients against real nodes
	$(PYTEST) tests/clients --ignore tests/clients/terraform

terraform: setup programs ## OpenTofu and the AWS provider against real nodes
	$(PYTEST) tests/clients/terraform

coverage: setup apt programs ## write a coverage report to .coverage-html
	$(BIN)/coverage run -m pytest -q tests/unit tests/property tests/integration
	$(BIN)/coverage html
	$(BIN)/coverage report --skip-covered --sort=cover

##@ Longer tests, not in CI

test-repeats: all-clients .venv-3.14/.installed ## on real nodes, what CI tests in one process or in fewer ways
	@$(BIN)/python -m tests.run $@

foreign: setup apt .venv-foreign/.installed ## replication to other S3 servers: moto, SeaweedFS
	@echo "moto takes any credentials and checksums, so tests of wrong ones are left out"
	FOREIGN_SERVER=moto $(PYTEST) $(S3_ENDPOINT_TESTS) -k "not wrong_credentials and not wrong_bytes"
	FOREIGN_SERVER=seaweedfs $(PYTEST) $(S3_ENDPOINT_TESTS)

fuzz: setup ## fuzz every parser of network input; RUNS=10000 inputs for each
	RS3GW_FUZZ_RUNS=$(or $(RUNS),10000) $(PYTEST) tests/fuzz -o timeout=0

fuzz-api: setup .venv-schema/.installed ## fuzz the REST API from its OpenAPI schema with Schemathesis; RUNS=n for each operation
	$(BIN)/python -m tests.fuzz.schema --runs $(or $(RUNS),20)

crash: setup apt ## kill a node under load and in each operation, then check its data; SEED=n replays one
	$(BIN)/python -m tests.crash.points $(if $(SEED),--seed $(SEED))
	$(BIN)/python -m tests.crash.transfers $(if $(SEED),--seed $(SEED))
	$(BIN)/python -m tests.crash.run --kills 200 --prove $(if $(SEED),--seed $(SEED))
	$(BIN)/python -m tests.crash.run --kills 50 --database postgres $(if $(SEED),--seed $(SEED))

chaos: setup apt ## test nodes with failing networks, disks and clocks, as root; WORDS="-k killed" runs a part
	$(BIN)/python -m tests.chaos.lab.able && $(PYTEST) tests/chaos $(WORDS) || test $$? -eq 77

soak: setup apt ## run load for MINUTES=20 with one fault a minute (or FAULTS=none), as root; SEED=n repeats
	$(BIN)/python -m tests.chaos.lab.able && $(BIN)/python -m tests.chaos.soak $(or $(MINUTES),20) --faults $(or $(FAULTS),mixed) $(if $(SEED),--seed $(SEED)) $(WORDS) || test $$? -eq 77

##@ Write pages and pictures of docs/

docs: setup ## the tables of the manual that come from the code
	@$(LINT_ENV) $(BIN)/python -m tests.docs

s3-clients: all-clients ## all S3 clients over HTTP and TLS, and against three nodes; writes docs/reference/s3-clients.md
	$(BIN)/python -m tests.clients.matrix --write-docs

screenshots: setup apt ## pictures of every page from real nodes, into .screenshots; renews those in docs/screenshots
	SCREENSHOTS_DIR=.screenshots $(PYTEST) tests/browser/real_nodes/test_journey.py
	for shown in docs/screenshots/*; do test ! -f .$${shown#docs/} || cp .$${shown#docs/} $$shown; done

readme-pictures: setup apt ## the README's pictures, from a demo that runs for 15 minutes
	$(BIN)/python -m tests.probe.readme_pictures

##@ Benchmarks

bench: setup ## compare five nodes with MinIO and Garage; BEFORE=commit only prints a comparison, WORDS=--help lists options; writes into docs/reference/benchmarks.md
	PROGRAMS_DIR=.programs-bench bash .ci/conda.sh garage minio-server
	$(BIN)/python -m tests.bench.cluster_bench $(BENCH_OUTPUT) $(WORDS)

bench-nodes: setup ## compute the throughput of 1 to 15 nodes from measured costs; writes into docs/reference/benchmarks.md
	$(BIN)/python -m tests.bench.node_count_bench --write-docs $(WORDS)

bench-scale: setup apt ## measure a node with up to a million objects, OBJECTS=10000000 for more; writes into docs/reference/benchmarks.md
	$(BIN)/python -m tests.bench.scale_bench --write-docs $(if $(OBJECTS),--objects $(OBJECTS))

bench-regions: setup ## a mirror on a long line beside MinIO; BEFORE=commit only prints a comparison, WORDS=--help lists options; writes into docs/reference/benchmarks.md
	bash .ci/conda.sh minio-server minio-client
	$(BIN)/python -m tests.bench.distance $(BENCH_OUTPUT) $(WORDS)

bench-backup: setup apt ## a backup beside rclone and restic, and its restore; WORDS=--help lists options; writes into docs/reference/benchmarks.md
	$(BIN)/python -m tests.bench.backup_bench --write-docs $(WORDS)

bench-heal: setup ## how fast a lost disk is filled again and a backlog arrives; writes docs/internals/failure-tests.md
	$(BIN)/python -m tests.bench.heal_bench --write-docs

trips: setup ## how many functions and files a request or an event passes
	$(BIN)/python -m tests.bench.trips

##@ Install and release

setup: $(VENV)/.installed ## install what the project needs into .venv
	@$(BIN)/python -m compileall -q -j0 manage.py rs3gw cluster replication

apt: ## install the Debian packages that the tests need, where they are missing
	bash .ci/apt.sh

programs: ## install the programs of conda-forge that the tests need into .programs
	bash .ci/conda.sh caddy kubernetes-helm minio-client minio-server opentofu rclone s5cmd terraform-provider-aws traefik vault python=3.14

lock: setup ## pin the dependencies of pyproject.toml and the clients from PyPI
	$(COMPILE) pyproject.toml --generate-hashes --extra nats --output-file requirements.txt
	$(COMPILE) pyproject.toml --generate-hashes --constraint requirements.txt --extra dev --output-file requirements-dev.txt
	$(COMPILE) tests/clients/requirements.in --no-annotate --output-file tests/clients/requirements.txt

debian: .machines/.installed ## make the file systems of Debian that `make machines` boots, as root

release: setup programs ## wheel, chart, archives for machines without a network, images and checksums, into dist/
	bash docker/release.sh

clean: ## remove environments, caches and build output
	rm -rf $(VENV) .venv-3.14 .venv-lowest .test-logs .machines dist .venv-foreign .venv-schema $(CLIENTS) .clients .programs .programs-bench $(DEMO) .mypy_cache .ruff_cache .import_linter_cache .hypothesis .coverage .coverage-html

# Lists the targets of the groups whose titles match.
list = awk -F ':.*\#\# ' '/^\#\#@ / { shown = /$(1)/; if (shown) printf "%s%s\n", groups++ ? "\n" : "", substr($$0, 5) } \
	shown && /^[a-z0-9-]+:.*\#\# / { printf "  %-22s%s\n", $$1, $$2 }' $(MAKEFILE_LIST)

##@ More

measure: ## list the measurements; WHAT=bench-nodes runs one
	@$(if $(WHAT),$(MAKE) --no-print-directory $(WHAT),$(call list,Benchmarks))

help: ## show this list
	@$(call list,Start here|Static checks|More)

help-all: ## also list single kinds of tests, longer tests, pages and releases
	@$(call list,Start|Static|test|Write|Install|More)

# What the targets above install.

$(VENV)/.installed: requirements.txt requirements-dev.txt
	@PYTHON=$(PYTHON) bash .ci/install.sh $(VENV) $^
	@touch $@

.venv-3.14/.installed: requirements.txt requirements-dev.txt | programs
	@PYTHON=.programs/bin/python3.14 bash .ci/install.sh .venv-3.14 $^
	@touch $@

.machines/.installed: .ci/debian.sh requirements.txt | apt .venv-3.14/.installed
	@bash $<
	@touch $@

$(CLIENTS)/.installed: tests/clients/requirements.txt | $(VENV)/.installed
	@bash .ci/install.sh $(CLIENTS) $<
	@touch $@

.venv-foreign/.installed: tests/integration/replication/regions/s3_endpoints/requirements.txt
	@bash .ci/install.sh .venv-foreign $<
	@touch $@

.venv-schema/.installed: tests/fuzz/requirements.txt
	@bash .ci/install.sh .venv-schema $<
	@touch $@

all-clients: setup apt programs $(CLIENTS)/.installed .clients/.installed

.clients/.installed: tests/clients/js/package.json | apt
	install -D -m 644 $< .clients/package.json
	npm install --prefix .clients --no-audit --no-fund --no-package-lock --loglevel=error
	@touch $@

.venv-lowest/.installed: pyproject.toml | $(VENV)/.installed
	@echo "Installing the lowest versions that pyproject.toml allows into .venv-lowest ..."
	@$(BIN)/uv venv --quiet --clear --python $(BIN)/python .venv-lowest
	@$(BIN)/uv pip install --quiet --python .venv-lowest/bin/python --resolution lowest-direct --only-binary :all: \
		-r $< --extra amqp --extra nats --extra otel --group lowest
	@touch $@

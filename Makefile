# rs3gw: `make` lists the targets.
SHELL := /bin/bash
VENV := .venv
CLIENTS := .venv-clients
PYTHON ?= python3
BIN := $(VENV)/bin
PYTEST := $(BIN)/python -m pytest
DEMO := .demo
COMPILE := $(BIN)/uv pip compile pyproject.toml --quiet --universal --generate-hashes --python-version 3.11 --no-emit-index-url --custom-compile-command "make lock"
# Static checks import the settings; they need a key that nobody uses and no database of a node.
LINT_ENV := env RS3GW_SECRET_KEY=for-static-checks-only-0123456789abcdef RS3GW_DATABASE_URL=sqlite:///$(CURDIR)/.mypy_cache/lint.sqlite3

# Without compiled modules, each process compiles the project again: a second of every start.
unexport PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help
.PHONY: help setup apt programs image release run stop test coverage lint fmt unit property simulate integration integration-postgres probe clients s3-clients browser screenshots foreign terraform fuzz fuzz-api audit crash chaos soak gossip-sim bench bench-endurance bench-replication bench-scale bench-heal bench-throttle bench-regions bench-overview trips lock clean

help: ## show this list
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 24

setup: $(VENV)/.installed ## install what the project needs into .venv
	@$(BIN)/python -m compileall -q manage.py rs3gw cluster replication

$(VENV)/.installed: requirements.txt requirements-dev.txt
	PYTHON=$(PYTHON) bash .ci/install.sh $(VENV) $^
	touch $@

apt: ## install the Debian packages that the tests need, where they are missing
	bash .ci/apt.sh

programs: ## install the programs of conda-forge that the tests need into .programs
	bash .ci/conda.sh caddy kubernetes-helm minio-client minio-server traefik python=3.14

.venv-3.14/.installed: requirements.txt requirements-dev.txt | programs
	PYTHON=.programs/bin/python3.14 bash .ci/install.sh .venv-3.14 $^
	touch $@

image: setup programs ## build the container image's files in .image, without a container engine
	PYTHON=.programs/bin/python3.14 bash .ci/install.sh .image/venv requirements.txt
	sh docker/build.sh .image/venv
	cp docker/health.py .image/

release: setup programs ## wheel, chart, archives for machines without a network, images and checksums, into dist/
	bash docker/release.sh

run: setup ## start the demo: three nodes in us-east-1, one in eu-west-1
	$(BIN)/python manage.py devcluster up --dir $(DEMO)

stop: ## stop the demo
	$(BIN)/python manage.py devcluster down --dir $(DEMO)

test: setup apt programs image .venv-3.14/.installed ## everything that CI runs, static checks too
	bash .ci/test.sh

lint: setup ## format, style, types, layers, migrations
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(LINT_ENV) $(BIN)/mypy rs3gw cluster replication
	$(BIN)/lint-imports --no-logo
	$(LINT_ENV) $(BIN)/python manage.py check
	$(LINT_ENV) $(BIN)/python manage.py makemigrations --check --dry-run

fmt: setup ## format the code
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

unit: setup ## unit tests, without a database
	$(PYTEST) tests/unit tests/test_*.py

property: setup ## property tests by Hypothesis, with new examples each time
	$(PYTEST) tests/property --hypothesis-profile new

simulate: setup ## the seeded simulator; SEED=n replays one, SCHEDULES=n runs as many
	RS3GW_SIM_SCHEDULES=$(or $(SCHEDULES),2000) $(PYTEST) tests/simulation \
		$(if $(SEED),-s -k "deletes_stay_deleted_and")

integration: setup apt ## integration tests on SQLite
	$(PYTEST) tests/integration

integration-postgres: setup apt ## integration tests on a temporary PostgreSQL server
	$(PYTEST) tests/integration --database postgres

coverage: setup ## write a coverage report to .coverage-html
	$(BIN)/coverage run -m pytest -q tests/unit tests/property tests/integration
	$(BIN)/coverage html
	$(BIN)/coverage report --skip-covered --sort=cover

probe: setup apt programs image ## end-to-end tests with real node processes
	$(PYTEST) tests/probe

browser: setup ## the admin in a real browser
	$(PYTEST) tests/browser

screenshots: setup apt ## pictures of every page from real nodes, into docs/screenshots
	SCREENSHOTS_DIR=docs/screenshots $(PYTEST) tests/browser/test_journey.py

clients: setup apt ## boto3, aws-cli, rclone and s3cmd against real nodes
	$(PYTEST) tests/probe/test_clients.py

s3-clients: setup $(CLIENTS)/.installed ## many S3 clients over HTTP and TLS; writes docs/s3-clients.md
	$(BIN)/python -m tests.clients.matrix --write-docs

$(CLIENTS)/.installed: $(wildcard tests/clients/requirements*.txt) tests/clients/js/package.json
	bash tests/clients/apt.sh
	bash .ci/install.sh $(CLIENTS) tests/clients/requirements.txt
	bash .ci/install.sh .clients/s3fs tests/clients/requirements-s3fs.txt
	cp tests/clients/js/package.json .clients/
	npm install --prefix .clients --no-audit --no-fund --no-package-lock --loglevel=error
	touch $@

.venv-foreign/.installed: tests/integration/foreign/requirements.txt
	bash .ci/install.sh .venv-foreign $<
	touch $@

foreign: setup apt .venv-foreign/.installed ## replication to other S3 servers: moto, SeaweedFS
	@echo "moto takes any credentials and checksums, so tests of wrong ones are left out"
	FOREIGN_SERVER=moto $(PYTEST) tests/integration/foreign -k "not wrong_credentials and not wrong_bytes"
	FOREIGN_SERVER=seaweedfs $(PYTEST) tests/integration/foreign

terraform: setup ## OpenTofu and the AWS provider against real nodes
	bash .ci/conda.sh opentofu terraform-provider-aws
	$(BIN)/python -m tests.clients.terraform

fuzz: setup ## fuzz every parser of network input; RUNS=10000 inputs for each
	RS3GW_FUZZ_RUNS=$(or $(RUNS),10000) $(PYTEST) tests/fuzz -o timeout=0

fuzz-api: setup .venv-schema/.installed ## fuzz the REST API from its OpenAPI schema with Schemathesis; RUNS=n for each operation
	$(BIN)/python -m tests.fuzz.schema --runs $(or $(RUNS),20)

audit: setup .venv-schema/.installed ## check the dependencies for known vulnerabilities
	$(BIN)/python -m tests.audit

.venv-schema/.installed: tests/fuzz/requirements.txt
	bash .ci/install.sh .venv-schema $<
	touch $@

crash: setup apt ## kill a node under load and in each operation, then check its data; SEED=n replays one
	$(BIN)/python -m tests.crash.points $(if $(SEED),--seed $(SEED))
	$(BIN)/python -m tests.crash.run --kills 200 --prove $(if $(SEED),--seed $(SEED))
	$(BIN)/python -m tests.crash.run --kills 50 --database postgres $(if $(SEED),--seed $(SEED))

chaos: setup apt ## test nodes with failing networks, disks and clocks, as root; WORDS="-k killed" runs a part
	$(BIN)/python -m tests.chaos.lab.able && $(PYTEST) tests/chaos $(WORDS) || test $$? -eq 77

gossip-sim: setup ## gossip and failure detection of up to 1000 simulated nodes; writes into docs/benchmarks.md
	$(BIN)/python -m tests.bench.gossip_sim

soak: setup apt ## run load for MINUTES=20 with one fault a minute (or FAULTS=none), as root; SEED=n repeats
	$(BIN)/python -m tests.chaos.lab.able && $(BIN)/python -m tests.chaos.soak $(or $(MINUTES),20) --faults $(or $(FAULTS),mixed) $(if $(SEED),--seed $(SEED)) $(WORDS) || test $$? -eq 77

.venv-bench/.installed: tests/bench/requirements.txt
	bash .ci/install.sh .venv-bench $<
	npm install --prefix .venv-bench --no-audit --no-fund --no-package-lock --loglevel=error s3rver@3.7.1 \
		|| echo "s3rver cannot be installed: it will be left out"
	touch $@

trips: setup ## how many functions and files a request or an event passes
	$(BIN)/python -m tests.bench.trips

bench: setup .venv-3.14/.installed .venv-foreign/.installed .venv-bench/.installed ## compare a node with other S3 servers (PEERS=raw,seaweedfs selects some); writes into docs/benchmarks.md
	$(BIN)/python -m tests.bench.server_bench --write-docs
	$(BIN)/python -m tests.bench.s3_bench --write-docs $(if $(PEERS),--peers $(PEERS))

bench-endurance: setup ## measure whether a node grows during the requests of a day; writes into docs/benchmarks.md
	$(BIN)/python -m tests.bench.endurance --write-docs

bench-replication: setup apt ## measure replication within a region (backlog: EVENTS=20000, GIGABYTES=0.5); writes into docs/benchmarks.md
	$(BIN)/python -m tests.bench.replication_bench --write-docs $(if $(EVENTS),--events $(EVENTS)) $(if $(GIGABYTES),--gigabytes $(GIGABYTES))

bench-scale: setup apt ## measure a node with up to a million objects, OBJECTS=10000000 for more; writes into docs/benchmarks.md
	$(BIN)/python -m tests.bench.scale_bench --write-docs $(if $(OBJECTS),--objects $(OBJECTS))

bench-throttle: setup ## measure how exactly bandwidth limits are kept; writes into docs/benchmarks.md
	$(BIN)/python -m tests.bench.throttle_bench

bench-regions: setup apt .venv-foreign/.installed ## compare replication between regions with rclone, aws-cli and SeaweedFS; writes into docs/benchmarks.md
	$(BIN)/python -m tests.bench.region_bench --write-docs

bench-overview: setup ## how long the overview of a large node takes; writes into docs/benchmarks.md
	$(BIN)/python -m tests.bench.overview_bench --write-docs

bench-heal: setup ## how fast a lost disk is filled again and a backlog arrives; writes docs/reliability.md
	$(BIN)/python -m tests.bench.heal_bench --write-docs

lock: setup ## pin the dependencies of pyproject.toml, with hashes
	$(COMPILE) --extra nats --output-file requirements.txt
	$(COMPILE) --constraint requirements.txt --extra dev --output-file requirements-dev.txt

clean: ## remove environments, caches and build output
	rm -rf $(VENV) .venv-3.14 .image dist .venv-bench .venv-foreign .venv-schema $(CLIENTS) .clients .programs $(DEMO) .mypy_cache .ruff_cache .import_linter_cache .hypothesis .coverage .coverage-html

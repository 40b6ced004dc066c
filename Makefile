# rs3gw: `make` lists the targets.
SHELL := /bin/bash
VENV := .venv
CLIENTS := .venv-clients
PYTHON ?= python3
BIN := $(VENV)/bin
PYTEST := $(BIN)/python -m pytest
NEWEST_PYTEST := .venv-3.14/bin/python -m pytest -q --durations 10
DEMO := .demo
S3_ENDPOINT_TESTS := $(addprefix tests/integration/,replication/regions/s3_endpoints importing/buckets storage/s3_bodies)
COMPILE := $(BIN)/uv pip compile --quiet --universal --python-version 3.11 --no-emit-index-url --custom-compile-command "make lock"
BENCH_OUTPUT := $(if $(BEFORE),--before $(BEFORE),--write-docs)
# Static checks import the settings; they need a key that nobody uses and no database of a node.
LINT_ENV := env RS3GW_DATA_DIR=$(CURDIR)/.mypy_cache/data RS3GW_SECRET_KEY=for-static-checks-only-0123456789abcdef RS3GW_DATABASE_URL=sqlite:///$(CURDIR)/.mypy_cache/lint.sqlite3

# The tiers of tests. The first is `testpaths` in pyproject.toml; tests/tools/slow_suites.py lists the slow suites.
IN_PROCESS := $(addprefix tests/,simulation/mutants simulation/bodies simulation/cluster simulation/regions simulation/test_*.py project property/fuzz integration property/cluster property/replication) \
	$(addprefix tests/simulation/stories/test_,day_costs_its_changes.py many_buckets.py power_lost_in_coding.py trickle.py team_life.py) \
	$(addprefix tests/simulation/stories/test_,bytes_written_once.py bodies_without_a_client.py stored_copies_are_coded_once.py wrong_parity.py) \
	$(addprefix tests/simulation/stories/test_,one_answer.py pages_of_the_region.py) \
	--ignore-glob="tests/integration/s3/test_*.py"
CI_SUITES := $(addprefix tests/,real_nodes/one_node real_nodes/shared_cluster real_nodes/two_sites browser/short clients/from_pypi clients/from_elsewhere)
# CI repeats these on PostgreSQL.
WITH_OWN_SQL := $(addprefix tests/integration/,replication/clocks replication/jobs replication/log replication/repair storage \
	backup/test_backup.py console/test_overview.py monitoring/test_metrics.py replication/regions/copying/test_copy_jobs.py \
	backup/test_incremental.py \
	replication/regions/test_concurrent_definitions.py s3/lifecycle/test_lifecycle_schedule.py s3/lifecycle/test_lifecycle_walk.py s3/test_versions.py \
	$(addprefix server/test_,check.py commit_markers.py direct_statements.py traffic_tables.py)) \
	$(addprefix --ignore tests/integration/storage/,disks s3_bodies test_storage_classes.py)
# `make test-all` repeats these with the lowest versions of packages.
BUILT_ON_PACKAGES := tests/real_nodes/async_mode/test_celery.py $(addprefix tests/integration/,api/test_api.py api/test_released_api.py \
	console/test_admin_pages.py people/test_people.py people/test_single_sign_on.py s3/test_objects_api.py s3/test_versions.py \
	replication/regions/s3_endpoints/test_failures.py replication/regions/s3_endpoints/test_sending.py)

# Without compiled modules, each process compiles the project again: a second of every start.
unexport PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help
.PHONY: $(shell sed -nE 's/^([a-z0-9-]+):.*/\1/p' $(MAKEFILE_LIST))

##@ Start here

run: setup ## start the demo: two regions with sample data; WORDS=--no-writes keeps it still
	@$(BIN)/python manage.py demo --dir $(DEMO) $(WORDS)

stop: ## stop the demo
	@$(BIN)/python manage.py devcluster down --dir $(DEMO)

test: setup ## plain pytest: units, properties, simulations, S3 on one node
	$(PYTEST) -q

fmt: setup ## format the code
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

##@ Static checks, and more tests

test-all: test-tools ## everything, in hours; goes on where it stopped; needs root and micromamba
	@$(BIN)/python -m tests.tools.all_parts $(CI_SUITES)

life: setup $(if $(ON),apt) ## live the whole product for MINUTES=10; SEED=7 replays, ON=sqlite or postgresql uses real processes, WORDS=--help
	$(BIN)/python -m tests.life $(SEED) $(if $(MINUTES),--minutes $(MINUTES)) $(if $(ON),--on $(ON)) $(WORDS)

lint: style ## format, style, types, layers, migrations
	$(LINT_ENV) $(BIN)/mypy rs3gw cluster replication
	$(BIN)/lint-imports --no-logo
	$(LINT_ENV) $(BIN)/python manage.py check
	$(LINT_ENV) $(BIN)/python manage.py makemigrations --check --dry-run

style: setup ## format and style only
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .

audit: setup .venv-schema/.installed ## check the dependencies for known vulnerabilities
	$(BIN)/python -m tests.tools.audit

# Status 77: the advisories cannot be fetched, which breaks no build.
audit-offline: setup
	$(BIN)/python -m tests.tools.audit --offline || test $$? -eq 77

##@ One kind of test

in-process: test-tools ## what CI adds to `make test` in one process, with all seeds
	ALL_SEEDS=1 $(NEWEST_PYTEST) $(IN_PROCESS)

tours: test-tools ## the fixed lives, and the check of what they reach
	$(NEWEST_PYTEST) tests/life/tours

# Two runs of pytest that end together would both clean up its usual folder, so each suite gets its own.
suites: test-tools $(if $(filter tests/real_nodes/installations,$(SUITES)),debian) ## suites with real nodes, one by one: SUITES="tests/real_nodes/tls tests/browser/pages"
	@failed=; for suite in $(SUITES); do \
		echo "== $$suite"; folder=$$(mktemp -d); \
		if $(NEWEST_PYTEST) --basetemp $$folder $$suite; then rm -rf $$folder; else failed+=" $$suite"; fi; \
	done; test -z "$$failed" || { echo "Failed:$$failed"; exit 1; }

ci-suites: ## the suites of every CI run, and SUITES
	@$(MAKE) --no-print-directory suites SUITES="$(CI_SUITES) $(SUITES)"

property: setup ## property tests by Hypothesis, with new examples each time
	$(PYTEST) tests/property --hypothesis-profile new

simulate: setup ## the seeded simulator; SEED=n replays one, SCHEDULES=n runs as many
	ALL_SEEDS=1 RS3GW_SIM_SCHEDULES=$(or $(SCHEDULES),2000) $(PYTEST) tests/simulation \
		$(if $(SEED),-n0 -s -k "deletes_stay_deleted_and")

integration-postgres: setup apt programs ## integration tests on a temporary PostgreSQL server
	$(PYTEST) tests/integration --database postgres

postgres-short: test-tools ## of those, the tests of code with SQL of its own
	$(NEWEST_PYTEST) --database postgres $(WITH_OWN_SQL)

lowest: apt programs .venv-lowest/.installed ## some tests with the lowest versions that pyproject.toml allows
	.venv-lowest/bin/python -m pytest -q $(BUILT_ON_PACKAGES)

coverage: setup apt programs ## write a coverage report to .coverage-html
	$(BIN)/coverage run -m pytest -q -n0 tests/unit tests/property tests/simulation tests/integration
	$(BIN)/coverage html
	$(BIN)/coverage report --skip-covered --sort=cover

##@ Longer tests, not in CI

stories: test-tools ## scripted stories that look inside nodes
	$(NEWEST_PYTEST) tests/simulation/stories

takeovers: setup programs ## compare takeovers with a real MinIO after random histories, for MINUTES=10; SEED=n replays one
	$(BIN)/python -m tests.integration.importing.minio.oracle $(SEED) $(if $(MINUTES),--minutes $(MINUTES))

foreign: setup apt .venv-foreign/.installed ## replication to other S3 servers: moto, SeaweedFS
	@echo "moto takes any credentials and checksums, so tests of wrong ones are left out"
	FOREIGN_SERVER=moto $(PYTEST) $(S3_ENDPOINT_TESTS) -k "not wrong_credentials and not wrong_bytes"
	FOREIGN_SERVER=seaweedfs $(PYTEST) $(S3_ENDPOINT_TESTS)

fuzz: setup ## fuzz every parser of network input; RUNS=10000 inputs for each
	RS3GW_FUZZ_RUNS=$(or $(RUNS),10000) $(PYTEST) tests/property/fuzz -o timeout=0

fuzz-api: setup .venv-schema/.installed ## fuzz the REST API from its OpenAPI schema with Schemathesis; RUNS=n for each operation
	$(BIN)/python -m tests.property.fuzz.schema --runs $(or $(RUNS),20)

crash: setup apt ## kill a node under load and in each operation, then check its data; SEED=n replays one
	$(BIN)/python -m tests.faults.crash.points $(if $(SEED),--seed $(SEED))
	$(BIN)/python -m tests.faults.crash.copies $(if $(SEED),--seed $(SEED))
	EVERY_CUT=1 $(PYTEST) tests/simulation/stories/test_power_lost_in_coding.py tests/simulation/stories/test_power_lost_in_writes.py
	$(BIN)/python -m tests.faults.crash.transfers $(if $(SEED),--seed $(SEED))
	$(BIN)/python -m tests.faults.crash.run --kills 200 --prove $(if $(SEED),--seed $(SEED))
	$(BIN)/python -m tests.faults.crash.run --kills 50 --database postgres $(if $(SEED),--seed $(SEED))

# With mounts of its own: a namespace that other tests make would keep its disks in use.
chaos: setup apt ## test nodes with failing networks, disks and clocks, as root; WORDS="-k killed" runs a part
	$(BIN)/python -m tests.faults.chaos.lab.able && unshare --mount $(PYTEST) $(or $(FILES),tests/faults/chaos) $(WORDS) || test $$? -eq 77

soak: setup apt ## check that MINUTES=20 of load mark no node as failed, as root; SEED=n repeats
	$(BIN)/python -m tests.faults.chaos.lab.able && $(BIN)/python -m tests.faults.chaos.calm $(or $(MINUTES),20) $(if $(SEED),--seed $(SEED)) $(WORDS) || test $$? -eq 77

##@ Write pages and pictures of docs/

docs: setup ## the tables of the manual that come from the code
	@$(LINT_ENV) $(BIN)/python -m tests.tools.docs

site: .venv-site/.installed ## build the manual's site into .site/html and check its links; WORDS=--help lists options
	@.venv-site/bin/python -m tests.tools.manual_site $(WORDS)

s3-clients: all-clients ## all S3 clients over HTTP and TLS, and against three nodes; writes docs/reference/s3-clients.md
	$(BIN)/python -m tests.clients.matrix --write-docs

screenshots: setup apt ## pictures of every page from real nodes, into .screenshots; renews those in docs/screenshots
	SCREENSHOTS_DIR=.screenshots $(PYTEST) tests/browser/real_nodes/test_journey.py
	for shown in docs/screenshots/*; do test ! -f .$${shown#docs/} || cp .$${shown#docs/} $$shown; done

readme-pictures: setup apt ## the README's pictures, from a demo
	$(BIN)/python -m tests.tools.readme_pictures

##@ Benchmarks

bench: setup ## compare five nodes with MinIO and Garage; BEFORE=commit only prints a comparison, WORDS=--help lists options; writes into docs/reference/benchmarks.md
	PROGRAMS_DIR=.programs-bench bash .ci/conda.sh garage minio-server
	$(BIN)/python -m tests.tools.bench.cluster_bench $(BENCH_OUTPUT) $(WORDS)

bench-nodes: setup ## compute the throughput of 1 to 15 nodes from measured costs; writes into docs/reference/benchmarks.md
	$(BIN)/python -m tests.tools.bench.node_count_bench --write-docs $(WORDS)

bench-scale: setup apt ## measure a node with up to a million objects, OBJECTS=10000000 for more; writes into docs/reference/benchmarks.md
	$(BIN)/python -m tests.tools.bench.scale_bench --write-docs $(if $(OBJECTS),--objects $(OBJECTS))

bench-day: setup ## what each task costs in a day of two sites, beside up to ten million objects; WORDS=--help lists options; writes into docs/reference/benchmarks.md
	$(BIN)/python -m tests.tools.bench.day_bench --write-docs $(WORDS)

bench-regions: setup ## a mirror on a long line beside MinIO; BEFORE=commit only prints a comparison, WORDS=--help lists options; writes into docs/reference/benchmarks.md
	bash .ci/conda.sh minio-server minio-client
	$(BIN)/python -m tests.tools.bench.distance $(BENCH_OUTPUT) $(WORDS)

bench-backup: setup apt ## a backup beside rclone and restic, and its restore; WORDS=--help lists options; writes into docs/reference/benchmarks.md
	$(BIN)/python -m tests.tools.bench.backup_bench --write-docs $(WORDS)

bench-coding: setup apt ## erasure coding on slowed disks, as root; writes into docs/reference/benchmarks.md
	$(BIN)/python -m tests.tools.bench.coding_bench --write-docs $(WORDS)

bench-journal: setup apt programs ## writes to four slowed drives beside MinIO, and a recovery, as root; BEFORE=commit only prints a comparison; writes into docs/reference/benchmarks.md
	$(BIN)/python -m tests.tools.bench.journal_bench $(BENCH_OUTPUT) $(WORDS)

bench-takeover: setup apt programs ## a start on MinIO's four drives with 100,000 objects, and their copy, as root; writes into docs/reference/benchmarks.md
	$(BIN)/python -m tests.tools.bench.takeover_bench --write-docs $(WORDS)

bench-heal: setup ## how fast a lost disk is filled again and a backlog arrives; writes docs/internals/failure-tests.md
	$(BIN)/python -m tests.tools.bench.heal_bench --write-docs

trips: setup ## how many functions and files a request or an event passes
	$(BIN)/python -m tests.tools.bench.trips

##@ Install and release

setup: $(VENV)/.installed ## install what the project needs into .venv
	@$(BIN)/python -m compileall -q -j0 manage.py rs3gw cluster replication

apt: ## install the Debian packages that the tests need, where they are missing
	bash .ci/apt.sh

programs: ## install the programs of conda-forge that the tests need into .programs
	bash .ci/conda.sh caddy kubernetes-helm minio-client minio-server opentofu rclone s5cmd terraform-provider-aws traefik vault python=3.14 actionlint
	PROGRAMS_DIR=.programs/oldest bash .ci/conda.sh minio-server=2023.08

lock: setup ## pin the dependencies of pyproject.toml and the clients from PyPI
	$(COMPILE) pyproject.toml --generate-hashes --extra nats --output-file requirements.txt
	$(COMPILE) pyproject.toml --generate-hashes --constraint requirements.txt --extra dev --output-file requirements-dev.txt
	$(COMPILE) tests/clients/requirements.in --no-annotate --output-file tests/clients/requirements.txt
	$(COMPILE) tests/tools/manual_site/requirements.in --generate-hashes --output-file tests/tools/manual_site/requirements.txt

debian: .machines/.installed ## make the file systems of Debian that tests/real_nodes/installations boots, as root

release: setup programs ## wheel, chart, archives for machines without a network, images and checksums, into dist/
	bash docker/release.sh

clean: ## remove environments, caches and build output
	rm -rf $(VENV) .venv-3.14 .venv-lowest .machines dist .venv-foreign .venv-schema .venv-site .site $(CLIENTS) .clients .programs .programs-bench $(DEMO) .mypy_cache .ruff_cache .import_linter_cache .hypothesis .lives .test-all .coverage .coverage-html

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

.venv-schema/.installed: tests/property/fuzz/requirements.txt
	@bash .ci/install.sh .venv-schema $<
	@touch $@

.venv-site/.installed: tests/tools/manual_site/requirements.txt
	@PYTHON=$(PYTHON) bash .ci/install.sh .venv-site $<
	@touch $@

test-tools: all-clients .venv-3.14/.installed .venv-site/.installed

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

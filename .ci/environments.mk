# How the Makefile and the parts of the tests install what they need. Each `.installed` file
# records that an environment is as new as the files that describe it.

define INSTALL_PROGRAMS
bash .ci/conda.sh caddy kubernetes-helm minio-client minio-server opentofu rclone s5cmd terraform-provider-aws traefik vault actionlint
PROGRAMS_DIR=.programs/oldest bash .ci/conda.sh minio-server=2023.08
endef

$(VENV)/.installed: requirements.txt requirements-dev.txt
	@PYTHON=$(PYTHON) bash .ci/install.sh $(VENV) $^
	@touch $@

# Debian's Node.js is too old for package.json. Where the machine has no newer one, conda-forge's takes its place.
.clients/.installed: tests/clients/js/package.json
	node -e 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)' 2>/dev/null || bash .ci/conda.sh nodejs=26
	install -D -m 644 $< .clients/package.json
	PATH="$(CURDIR)/.programs/bin:$$PATH" npm install --prefix .clients --engine-strict --no-audit --no-fund --no-package-lock --loglevel=error
	@touch $@

.machines/.installed: .ci/debian.sh requirements.txt tests/helpers/nodes/released_code.py | $(VENV)/.installed
	@bash $<
	@touch $@

.venv-clients/.installed: tests/clients/requirements.txt | $(VENV)/.installed
	@bash .ci/install.sh .venv-clients $<
	@touch $@

.venv-foreign/.installed: tests/integration/replication/regions/s3_endpoints/requirements.txt
	@bash .ci/install.sh .venv-foreign $<
	@touch $@

.venv-site/.installed: tests/tools/manual_site/requirements.txt
	@PYTHON=$(PYTHON) bash .ci/install.sh .venv-site $<
	@touch $@

.venv-schema/.installed: tests/property/fuzz/requirements.txt
	@bash .ci/install.sh .venv-schema $<
	@touch $@

.venv-lowest/.installed: pyproject.toml | $(VENV)/.installed
	@echo "Installing the lowest versions that pyproject.toml allows into .venv-lowest ..."
	@$(BIN)/uv venv --quiet --clear --python $(BIN)/python .venv-lowest
	@$(BIN)/uv pip install --quiet --python .venv-lowest/bin/python --resolution lowest-direct --only-binary :all: \
		-r $< --extra amqp --extra nats --extra otel --group lowest
	@touch $@

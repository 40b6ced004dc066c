"""rs3gw is installed once, and its image is built once."""

import subprocess
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from tests.helpers.source_files import ROOT
from tests.real_nodes.installations.debian import SYSTEMS, blocks_after, get_python, new_network

# A machine in namespaces has no controllers to hand on, and may not raise its limits.
ENGINE = """
[containers]
cgroups = "disabled"
pids_limit = 0
default_ulimits = ["nofile={files}:{files}", "nproc=16384:16384"]
[network]
network_backend = "netavark"
"""
STORAGE = """
[storage]
driver = "overlay"
graphroot = "/var/lib/containers/storage"
runroot = "/run/containers/storage"
"""
# Podman's own format has no HEALTHCHECK.
BUILDS = {"BUILDAH_ISOLATION": "chroot", "BUILDAH_FORMAT": "docker"}


@pytest.fixture(scope="session")
def network():
    with new_network() as made:
        yield made


@pytest.fixture(scope="session")
def installation(network):
    """Step 1 of the guide, for a reader who first skipped Python. Its files become a layer."""
    with network.machine("first", "10.0.0.2") as machine:
        first_try = machine.attempt("sh docker/systemd/install.sh")
        get_python(machine)
        # What an interrupted installation leaves behind.
        machine.run("python3.15 -m venv --without-pip /opt/rs3gw/venv-3.15")
        machine.run(f"umask 077\n{blocks_after('two-sites.md', '**1.**')[0]}")
    layer = network.folder / "installed"
    (layer / "usr").mkdir(parents=True)
    for name in ("opt", "usr/local"):
        (machine.folder / "changes" / name).rename(layer / name)
    return SimpleNamespace(layer=layer, first_try=first_try)


@pytest.fixture(scope="class")
def new_server(network, installation):
    """Boots machines on which rs3gw is installed; each makes its own secrets."""
    with ExitStack() as stack:
        yield lambda *place: stack.enter_context(network.machine(*place, [installation.layer]))


@pytest.fixture(scope="session")
def _host_with_images(network):
    base = (ROOT / "docker/Dockerfile").read_text().partition("\nFROM ")[2].split()[0]
    with network.machine("host", "10.0.0.3") as machine:
        machine.variables |= BUILDS
        files = machine.run("ulimit -Hn")
        machine.write("/etc/containers/containers.conf", ENGINE.format(files=files))
        machine.write("/etc/containers/storage.conf", STORAGE)
        machine.run("ln -s /usr/bin/podman /usr/local/bin/docker")
        packing = ["tar", "-cC", SYSTEMS / "python", "."]
        with subprocess.Popen(packing, stdout=subprocess.PIPE) as tar:
            machine.run(f'docker import --change "ENV PATH=$PATH" - {base}', stdin=tar.stdout)
        machine.run(blocks_after("install.md", "## One container")[0])
        machine.run(blocks_after("move-from-minio.md", "## In MinIO's compose file")[0])
        yield machine


@pytest.fixture
def host(_host_with_images):
    """A machine without containers. Its `docker` is Podman, and has built both images."""
    yield _host_with_images
    _host_with_images.run("docker rm --all --force --time 0; docker volume rm --all")

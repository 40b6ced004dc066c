"""Three nodes in us-east-1 that keep two copies in quorum mode, and one node in eu-west-1."""

import itertools

import pytest

from tests.helpers.nodes.cluster import LightCluster
from tests.helpers.servers import SignOnServer
from tests.tools.bench.processes import taken_mib

SETTINGS = {
    "RS3GW_WEB_PROCESSES": "2",
    # Tests wait for the tasks that these start.
    "RS3GW_TRIM_INTERVAL": "5s",
    "RS3GW_RECOVERY_INTERVAL": "0.2s",
    "RS3GW_OIDC_CLIENT_ID": "rs3gw",
    "RS3GW_OIDC_ROLES": "staff=viewer",
    "RS3GW_STS_ACCOUNT": "root",
}
_numbers = itertools.count(1)


@pytest.fixture(scope="package")
def provider():
    """The cluster's server for single sign-on."""
    server = SignOnServer()
    server.start()
    yield server
    server.stop()


@pytest.fixture(scope="package")
def cluster(provider):
    """Each node has the processes that it has under systemd."""
    settings = SETTINGS | {"RS3GW_OIDC_ISSUER": provider.url}
    words = ["--replication-factor", "2"]
    with LightCluster(words=words, separate_workers=True, settings=settings) as running:
        yield running


@pytest.fixture(scope="package", autouse=True)
def idle_mib(cluster):
    """The memory of each node before any test has used it."""
    return {node["node_id"]: taken_mib(node["pids"].values()) for node in cluster.nodes}


@pytest.fixture(autouse=True)
def _whole_cluster(cluster):
    """Start what a test has stopped, so that the order of the tests does not matter."""
    yield
    cluster.start_stopped_nodes()
    cluster.wait_healthy()


@pytest.fixture
def east(cluster):
    """The three nodes of us-east-1."""
    return cluster.in_region("us-east-1")


@pytest.fixture
def west(cluster):
    """The node of eu-west-1."""
    return cluster.in_region("eu-west-1")[0]


@pytest.fixture
def bucket(cluster, east):
    """A bucket of this test's own, made on the first node."""
    name = f"probe-{next(_numbers)}"
    cluster.s3(east[0]).create_bucket(Bucket=name)
    return name

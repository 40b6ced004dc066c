"""Most tests share a cluster: three nodes in us-east-1 in quorum mode, one in eu-west-1."""

import itertools
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.probe.cluster import LightCluster
from tests.probe.remote_shell import laptop  # noqa: F401

# On a busy machine a region alone may take minutes to start.
TEST_SECONDS_MAX = 900
_numbers = itertools.count(1)


def pytest_collection_modifyitems(items):
    for item in items:
        if Path(__file__).parent in item.path.parents:
            item.add_marker(pytest.mark.timeout(TEST_SECONDS_MAX))


class Clusters:
    """The cluster that runs now. Another plan ends it: idle nodes take processor time too."""

    def __init__(self):
        self._plan = self._running = None

    def get(self, **plan):
        """Return a running cluster of this plan, the arguments of `LightCluster`."""
        if self._running is None or self._plan != plan:
            self.end()
            self._running, self._plan = LightCluster(**plan).__enter__(), plan
        return self._running

    def end(self):
        """End the cluster that runs."""
        if self._running is not None:
            self._running.__exit__(None, None, None)
            self._running = None


@pytest.fixture(scope="session")
def clusters():
    found = Clusters()
    yield found
    found.end()


@pytest.fixture(autouse=True, scope="module")
def _no_idle_cluster(request):
    """End the running cluster before a file whose tests use none."""
    tests = [item for item in request.session.items if item.path == request.path]
    if not any("clusters" in item.fixturenames for item in tests):
        request.getfixturevalue("clusters").end()


@pytest.fixture
def cluster(clusters):
    """The cluster that most tests share, with the processes of a node under systemd."""
    return clusters.get(separate_workers=True, settings={"RS3GW_WEB_PROCESSES": "2"})


@pytest.fixture(scope="module")
def pair(clusters):
    """Two nodes in async mode."""
    # A busy machine may need long for what a test does while nothing arrives.
    patient = {"RS3GW_CATCH_UP_WAIT": "1h"}
    running = clusters.get(
        topology="us-east-1:2", mode="async", settings=patient, separate_workers=True
    )
    running.wait_healthy()
    return running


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


@pytest.fixture(scope="module")
def sites(clusters):
    """One node in us-east-1 and two in eu-west-1, whose copies turn stale soon."""
    settings = {"RS3GW_LAG_TARGET": "8s"}
    cluster = clusters.get(topology="us-east-1:1,eu-west-1:2", mode="async", settings=settings)
    cluster.wait_healthy("eu-west-1")
    us, eu, eu2 = cluster.nodes
    return SimpleNamespace(cluster=cluster, api=cluster.api, s3=cluster.s3, us=us, eu=eu, eu2=eu2)

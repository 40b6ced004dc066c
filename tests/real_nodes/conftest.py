"""What the suites of real nodes share."""

from pathlib import Path

import pytest

from tests.helpers.nodes.cluster import LightCluster
from tests.helpers.nodes.remote_shell import laptop  # noqa: F401

# On a busy machine a region alone may take minutes to start.
TEST_SECONDS_MAX = 900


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

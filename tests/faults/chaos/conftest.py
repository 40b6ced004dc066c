"""Real nodes for many scenarios, and tables of what they measured."""

import os

import pytest

from tests.faults.chaos.experiment import Experiment
from tests.faults.chaos.lab import able
from tests.faults.chaos.paths import HERE, PAGE
from tests.faults.chaos.region import ChaosCluster, Plan
from tests.faults.chaos.report import merged, read_table, regions_table, table, write_table

# On a busy machine a region of PostgreSQL nodes alone may take minutes to start.
TEST_SECONDS_MAX = 900
if able.missing():
    collect_ignore_glob = ["test_*.py"]


def pytest_addoption(parser):
    parser.addoption("--write-docs", action="store_true", help="write figures into the docs")
    parser.addoption("--quick", action="store_true", help="cut regions off for 10 s, not for 60 s")


def _mode_of(item):
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    return str(parameters.get("mode", ""))


def pytest_collection_modifyitems(items):
    """Put tests of one write mode together: most of them can then share a region."""
    items.sort(key=_mode_of)
    for item in items:
        if HERE in item.path.parents:
            item.add_marker(pytest.mark.timeout(TEST_SECONDS_MAX))


class Regions:
    """The region that runs now; another plan, or a failed test, ends it."""

    def __init__(self):
        self._cluster = None
        self.figures = []

    def get(self, plan):
        """Return a whole region of this plan."""
        if self._cluster is not None and self._cluster.plan != plan:
            self.end()
        if self._cluster is None:
            cluster = ChaosCluster(plan)
            cluster.__enter__()
            self._cluster = cluster
        return self._cluster

    def end(self):
        """End the region that runs."""
        if self._cluster is not None:
            self._cluster.__exit__(None, None, None)
            self._cluster = None


@pytest.fixture(scope="session")
def regions():
    found = Regions()
    yield found
    found.end()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    if call.when == "call":
        item.stash[FAILED] = report.failed
    return report


FAILED = pytest.StashKey[bool]()


@pytest.fixture
def run(regions, request):
    """Return a function that begins an experiment in a region of some plan."""

    begun = []

    def begin(mode, *, load=None, **plan):
        cluster = regions.get(Plan(mode=mode, **plan))
        words = request.node.name.removeprefix("test_").partition("[")[0].replace("_", "-")
        bucket = f"{words[:40]}-{os.urandom(3).hex()}"
        experiment = Experiment(cluster, bucket, **(load or {}))
        marker = request.node.get_closest_marker("documented_as")
        experiment.figures.scenario = marker.args[0] if marker else ""
        begun.append(experiment)
        return experiment

    yield begin
    has_failed = request.node.stash.get(FAILED, True)
    if not has_failed:
        regions.figures += [one.figures for one in begun]
    # A region that something went wrong in is not one to go on with.
    if has_failed or any(one.is_spoiled for one in begun):
        regions.end()


def pytest_sessionfinish(session):
    session.config.stash[FIGURES] = getattr(session, "_chaos_figures", [])


FIGURES = pytest.StashKey[list]()


@pytest.fixture(scope="session", autouse=True)
def _keep_figures(request, regions):
    request.session._chaos_figures = regions.figures
    return


def pytest_terminal_summary(terminalreporter, config):
    measured = config.stash.get(FIGURES, [])
    figures = [found for found in measured if found.operations and found.scenario]
    of_regions = [found for found in figures if found.conflicts is not None]
    of_nodes = [found for found in figures if found.conflicts is None]
    tables = (("scenarios", table, of_nodes), ("regions", regions_table, of_regions))
    for name, text_of, found in tables:
        if found:
            terminalreporter.write_line(text_of(found))
            if config.getoption("--write-docs"):
                write_table(PAGE, name, merged(read_table(PAGE, name), text_of(found)))

"""Early pytest plugin: fails a test that tried to reach another machine.

The guard itself is `sitecustomize`, which is in this process and in every Python process that a
test starts.
"""

import atexit
import os
import tempfile
from pathlib import Path

import pytest

from tests.helpers.guard import sitecustomize as guard


def _begin():
    """Guard this process and those that it will start; return the file of refused calls."""
    descriptor, name = tempfile.mkstemp(prefix="rs3gw-refused-")
    os.close(descriptor)
    os.environ[guard.NAMESPACE] = guard.namespace()
    os.environ[guard.REFUSED] = name
    places = [str(Path(guard.__file__).parent), os.environ.get("PYTHONPATH", "")]
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, places))
    guard.guard_this_process()
    atexit.register(Path(name).unlink, missing_ok=True)
    return Path(name)


_refused = _begin()


def refused_calls():
    """Return what was refused since the last time, a line for each call; "" for nothing."""
    calls = _refused.read_text()
    if calls:
        os.truncate(_refused, 0)
    return calls


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Fail the test during which a call was refused, in whatever process or thread."""
    report = yield
    if calls := refused_calls():
        report.sections.append(("Refused, because tests stay on this machine", calls))
        if not report.failed:
            report.outcome, report.longrepr = "failed", f"It tried to leave this machine:\n{calls}"
    return report

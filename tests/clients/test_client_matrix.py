"""Every client behaves against real nodes as docs/reference/s3-clients.md documents."""

from contextlib import ExitStack
from functools import lru_cache

import pytest

from tests.clients import matrix, report
from tests.clients.region import Region
from tests.clients.roster import ROSTER

pytestmark = [pytest.mark.clients, pytest.mark.timeout(900)]

# CI runs all clients over HTTP, and these in another way too.
ALSO_IN_CI = {
    # They frame or sign their bodies differently there.
    "TLS": {"boto3", "boto3 with CRT", "minio-py", "pyarrow", "AWS SDK for JavaScript"},
    # They depend most on reading what they have just written.
    Region.transport: {"boto3", "rclone", "pyiceberg", "LanceDB"},
}
MARKS = {"HTTP": [], "TLS": [pytest.mark.long], Region.transport: [pytest.mark.needs("haproxy")]}


@pytest.fixture(scope="module")
def server():
    """Return a function that gives the server of a transport, and ends the one before."""
    with ExitStack() as stack:

        @lru_cache(maxsize=1)
        def start(transport):
            stack.close()
            return stack.enter_context(matrix.server_for(transport))

        yield start


def _case(transport, entry):
    marks = MARKS[transport] + ([pytest.mark.needs(entry.needs)] if entry.needs else [])
    if transport in ALSO_IN_CI and entry.name not in ALSO_IN_CI[transport]:
        marks.append(pytest.mark.repeats)
    return pytest.param(transport, entry, id=f"{transport}-{entry.name}", marks=marks)


CASES = [_case(transport, entry) for transport in MARKS for entry in ROSTER]


@pytest.mark.parametrize(("transport", "entry"), CASES)
def test_s3_client_results_match_compatibility_page(server, transport, entry):
    result = matrix.run_client(entry, server(transport))

    assert not result.failed, f"{report.line(result)}\n{result.stderr[-4000:]}"
    written = report.claims(report.DOCUMENT.read_text(encoding="utf-8"), entry)
    assert written == report.claims(report.document([result]), entry), report.OUT_OF_DATE

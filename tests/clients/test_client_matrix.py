"""Every client behaves against real nodes as docs/reference/s3-clients.md documents."""

import pytest

from tests.clients import matrix, report
from tests.clients.region import Region
from tests.clients.roster import ROSTER

pytestmark = [pytest.mark.clients, pytest.mark.timeout(900)]


@pytest.fixture(
    scope="module",
    params=[
        "HTTP",
        pytest.param("TLS", marks=pytest.mark.long),
        pytest.param(Region.transport, marks=pytest.mark.needs("haproxy")),
    ],
)
def node(request):
    with matrix.server_for(request.param) as running:
        yield running


def _case(entry):
    marks = [pytest.mark.needs(entry.needs)] if entry.needs else []
    return pytest.param(entry, id=entry.name, marks=marks)


@pytest.mark.parametrize("entry", [_case(entry) for entry in ROSTER])
def test_s3_client_results_match_compatibility_page(node, entry):
    result = matrix.run_client(entry, node)

    assert not result.failed, f"{report.line(result)}\n{result.stderr[-4000:]}"
    written = report.claims(report.DOCUMENT.read_text(encoding="utf-8"), entry)
    assert written == report.claims(report.document([result]), entry), report.OUT_OF_DATE

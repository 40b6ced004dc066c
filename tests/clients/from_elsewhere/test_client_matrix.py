"""The clients from Debian, conda-forge and npm against one node."""

import pytest

from tests.clients.documented_results import assert_as_documented
from tests.clients.node import Node
from tests.clients.roster import ROSTER

pytestmark = pytest.mark.timeout(900)


@pytest.fixture(scope="module")
def server():
    with Node("HTTP") as running:
        yield running


@pytest.mark.parametrize(
    "entry", [one for one in ROSTER if one.needs], ids=lambda entry: entry.name
)
def test_results_match_compatibility_page(server, entry):
    assert_as_documented(entry, server)

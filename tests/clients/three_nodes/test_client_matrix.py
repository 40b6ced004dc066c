"""All clients against three nodes behind a proxy."""

import pytest

from tests.clients.documented_results import assert_as_documented
from tests.clients.region import Region
from tests.clients.roster import ROSTER

pytestmark = pytest.mark.timeout(900)


@pytest.fixture(scope="module")
def server():
    with Region() as running:
        yield running


@pytest.mark.parametrize("entry", ROSTER, ids=lambda entry: entry.name)
def test_results_match_compatibility_page(server, entry):
    assert_as_documented(entry, server)

"""Tests notice a cache that answers with an outdated row."""

import pytest

from cluster.models import SeedContact
from rs3gw.common import cache, clock
from rs3gw.common.commit_detection import Marks, cached_while_quiet
from tests.helpers import cache_checks


def cached_for_ever(read):
    return cached_while_quiet(read, marks=lambda: Marks(settings="the same"))


@pytest.mark.parametrize("cached", [cache.cached_until_changed, cached_for_ever])
def test_hit_that_differs_from_the_database_is_reported(transactional_db, monkeypatch, cached):
    monkeypatch.setattr(cache_checks, "PAUSES_SECONDS", [0])
    find = cached(lambda address: SeedContact.objects.get(address=address))
    SeedContact.objects.create(address="a:1", node_id="old", met_at=clock.utcnow())
    find("a:1")
    SeedContact.objects.create(address="b:1", node_id="other", met_at=clock.utcnow())
    find("a:1")
    assert cache_checks.stale_hits == []

    SeedContact.objects.update(node_id="new")

    assert find("a:1").node_id == "old"
    assert "['node_id'] is cached as 'old', but is 'new'" in cache_checks.stale_hits.pop()

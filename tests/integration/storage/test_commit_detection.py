"""The database's commit marker changes with every commit, and with nothing else."""

import pytest
from django.db import transaction

from cluster import selectors
from cluster.models import SeedContact
from rs3gw.common import clock, commit_detection, identity
from rs3gw.storage import commit
from tests.helpers import cache_checks


def write(address):
    SeedContact.objects.create(address=address, node_id="b", met_at=clock.utcnow())


@pytest.mark.django_db(transaction=True)
def test_commit_marker_changes_on_commit_by_any_connection():
    before = commit_detection.marker()
    assert before is not None
    assert SeedContact.objects.count() == 0
    assert commit_detection.marker() == before
    write("one:1")
    after_own = commit_detection.marker()
    assert after_own != before
    commit.run(lambda: write("two:1"))
    assert commit_detection.marker() not in {before, after_own}


@pytest.mark.django_db(transaction=True)
def test_commit_marker_is_none_inside_transaction():
    with transaction.atomic():
        assert commit_detection.marker() is None


@pytest.mark.django_db(transaction=True)
def test_membership_is_reloaded_only_after_commit():
    identity.ensure()
    first = selectors.read_fresh_snapshot()
    assert selectors.read_fresh_snapshot().rows is first.rows
    write("one:1")
    assert selectors.read_fresh_snapshot().rows is not first.rows


@pytest.mark.django_db(transaction=True)
@cache_checks.unchecked()
def test_cached_read_is_repeated_only_after_commit(monkeypatch):
    monkeypatch.setattr(commit_detection, "QUIET_SECONDS", 0.0)
    reads = []
    count = commit_detection.cached_while_quiet(
        lambda: reads.append(1) or SeedContact.objects.count()
    )
    assert [count() for _ in range(5)] == [0] * 5
    assert len(reads) == 2
    commit.run(lambda: write("one:1"))
    assert count() == 1


@pytest.mark.django_db(transaction=True)
def test_read_inside_an_iteration_is_not_cached(monkeypatch):
    monkeypatch.setattr(commit_detection, "QUIET_SECONDS", 0.0)
    count = commit_detection.cached_while_quiet(SeedContact.objects.count)
    for number in range(4):
        write(f"old:{number}")
    rows = SeedContact.objects.iterator(chunk_size=1)
    next(rows)
    commit.run(lambda: write("new:1"))
    for _ in rows:
        count()
    assert count() == 5

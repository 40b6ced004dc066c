"""The database's commit marker changes with every commit, and with nothing else."""

import pytest
from django.apps import apps
from django.db import connection, transaction

from cluster import selectors
from cluster.models import SeedContact
from replication.models import Lane
from rs3gw.common import clock, commit_detection, database, traffic_tables
from rs3gw.common.cache import Expiring
from rs3gw.storage import commit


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
    first = selectors.read_fresh_snapshot()
    assert selectors.read_fresh_snapshot().rows is first.rows
    write("one:1")
    assert selectors.read_fresh_snapshot().rows is not first.rows


@pytest.mark.django_db(transaction=True)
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


def test_traffic_tables_exist():
    assert {model._meta.db_table for model in apps.get_models()} >= traffic_tables.TABLES


@pytest.fixture
def quiet_sqlite(transactional_db, monkeypatch):
    if connection.vendor != "sqlite":
        pytest.skip("On PostgreSQL, every commit counts as a change of settings.")
    monkeypatch.setattr(commit_detection, "QUIET_SECONDS", 0.0)
    commit_detection.quiet_marks()


def add_lane():
    Lane.objects.create(destination_kind="member", destination="b", shard=0)


def test_traffic_repeats_only_the_reads_of_traffic(quiet_sqlite):
    contacts = commit_detection.cached_while_quiet(lambda: list(SeedContact.objects.all()))
    inner = commit_detection.cached_while_quiet(Lane.objects.count)
    expiring = Expiring(Lane.objects.count, seconds=3600)
    lanes = [inner, expiring.get]
    lanes += [commit_detection.cached_while_quiet(read) for read in lanes]
    before = contacts()
    assert [count() for count in lanes] == [0] * 4
    commit.run(lambda: (add_lane(), SeedContact.objects.update(node_id="no row")))
    expiring.forget()

    assert contacts() is before
    assert [count() for count in lanes] == [1] * 4


@pytest.mark.parametrize("run", [commit.run, lambda change: change()])
def test_hand_written_statement_changes_settings(quiet_sqlite, run):
    write("one:1")
    before = commit_detection.settings_marker()
    run(lambda: database.execute("DELETE FROM cluster_seedcontact", ()))

    assert commit_detection.settings_marker() != before


def test_change_by_another_program_is_noticed_later(quiet_sqlite, monkeypatch):
    write("one:1")
    before = commit_detection.settings_marker()
    connection.connection.execute("DELETE FROM cluster_seedcontact")
    monkeypatch.setattr(commit_detection, "RECHECK_SECONDS", 0.0)

    assert commit_detection.settings_marker() != before

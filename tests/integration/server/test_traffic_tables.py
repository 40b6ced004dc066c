"""On SQLite, commits of traffic are told from those of settings."""

import pytest
from allauth.mfa.models import Authenticator
from django.apps import apps
from django.db import connection

from cluster.models import SeedContact
from replication.models import Lane
from rs3gw.common import clock, commit_detection, database, traffic_tables
from rs3gw.common.cache import Expiring
from rs3gw.s3.models import AccessKey
from rs3gw.storage import commit


def write(address):
    SeedContact.objects.create(address=address, node_id="b", met_at=clock.utcnow())


def test_traffic_tables_exist():
    assert {model._meta.db_table for model in apps.get_models()} >= traffic_tables.TABLES


@pytest.fixture
def quiet_sqlite(transactional_db, monkeypatch):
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


@pytest.mark.parametrize(("model", "is_traffic"), [(AccessKey, True), (Authenticator, False)])
def test_last_use_is_traffic_only_for_access_keys(quiet_sqlite, model, is_traffic):
    rows = model.objects.values_list("last_used_at")

    assert traffic_tables.run_and_watch(lambda: list(rows)) == ([], is_traffic)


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


@pytest.mark.parametrize(
    ("ending", "is_write"),
    [("SELECT * FROM one", False), ("DELETE FROM cluster_seedcontact", True)],
)
def test_statement_that_begins_with_a_subquery_locks_only_to_write(quiet_sqlite, ending, is_write):
    locked = []
    connection.ensure_connection()
    connection.connection.set_trace_callback(
        lambda _: locked.append(connection.writer_lock.is_held)
    )
    try:
        database.execute(f"WITH one AS (SELECT 1)\n{ending}", ())
    finally:
        connection.connection.set_trace_callback(None)
    assert set(locked) == {is_write}

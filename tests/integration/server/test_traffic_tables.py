"""Commits of traffic are told from those of settings."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from allauth.mfa.models import Authenticator
from django.apps import apps
from django.db import connection, transaction

from cluster.models import SeedContact
from replication.models import Lane
from rs3gw.common import clock, commit_detection, database, traffic_tables
from rs3gw.common.cache import Expiring
from rs3gw.common.postgresql import commit_markers
from rs3gw.s3.models import AccessKey
from rs3gw.storage import commit


def write(address):
    SeedContact.objects.create(address=address, node_id="b", met_at=clock.utcnow())


def test_traffic_tables_exist():
    assert {model._meta.db_table for model in apps.get_models()} >= traffic_tables.TABLES


@pytest.fixture
def quiet(transactional_db, monkeypatch):
    monkeypatch.setattr(commit_detection, "QUIET_SECONDS", 0.0)
    commit_detection.quiet_marks()


def add_lane():
    Lane.objects.create(destination_kind="member", destination="b", shard=0)


def test_traffic_repeats_only_the_reads_of_traffic(quiet):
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
def test_last_use_is_traffic_only_for_access_keys(quiet, model, is_traffic):
    rows = model.objects.values_list("last_used_at")

    assert traffic_tables.run_and_watch(lambda: list(rows)) == ([], is_traffic)


@pytest.mark.parametrize("run", [commit.run, lambda change: change()])
def test_hand_written_statement_changes_settings(quiet, run):
    write("one:1")
    before = commit_detection.settings_marker()
    run(lambda: database.execute("DELETE FROM cluster_seedcontact", ()))

    assert commit_detection.settings_marker() != before


def test_change_by_another_program_is_noticed_later(quiet, monkeypatch):
    write("one:1")
    before = commit_detection.settings_marker()
    connection.connection.execute("DELETE FROM cluster_seedcontact")
    monkeypatch.setattr(commit_detection, "RECHECK_SECONDS", 0.0)
    monkeypatch.setattr(commit_markers, "POLL_SECONDS", 0.0)

    assert commit_detection.settings_marker() != before


def test_traffic_read_by_an_iterator_is_noticed(quiet):
    assert traffic_tables.run_and_watch(lambda: list(Lane.objects.iterator())) == ([], True)


def test_setting_survives_a_savepoint_that_is_rolled_back(quiet):
    before = commit_detection.settings_marker()
    with transaction.atomic():
        write("one:1")
        with transaction.atomic():
            add_lane()
            transaction.set_rollback(True)

    assert commit_detection.settings_marker() != before


def test_setting_read_during_its_transaction_is_read_again(quiet):
    count = commit_detection.cached_while_quiet(SeedContact.objects.count)

    def count_twice():
        with closing(connection):
            return count() + count()

    with transaction.atomic(), ThreadPoolExecutor(1) as other:
        write("one:1")
        assert other.submit(count_twice).result() == 0

    assert count() == 1

"""On PostgreSQL, a change of settings reaches the node's workers on all machines."""

import pytest

from cluster.models import SeedContact
from replication.models import Lane
from replication.regions.agreed import bucket_reads
from rs3gw.common import clock, commit_detection, database, version_files
from rs3gw.common.postgresql import commit_markers
from rs3gw.storage import commit

pytestmark = pytest.mark.django_db(transaction=True)


def add_traffic():
    Lane.objects.create(destination_kind="member", destination="b", shard=0)


def change_setting():
    SeedContact.objects.create(address="one:1", node_id="b", met_at=clock.utcnow())


@pytest.mark.parametrize("run", [commit.run, lambda change: change()])
def test_commits_of_another_machine_are_told_apart(monkeypatch, run):
    monkeypatch.setattr(version_files, "renew", lambda _: None)
    monkeypatch.setattr(commit_markers, "POLL_SECONDS", 0.0)
    everything, settings = commit_detection.marker(), commit_detection.settings_marker()

    run(add_traffic)
    assert commit_detection.marker() != everything
    assert commit_detection.settings_marker() == settings

    run(change_setting)
    assert commit_detection.settings_marker() != settings


def test_server_is_not_asked_for_each_cached_read(monkeypatch, django_assert_num_queries):
    monkeypatch.setattr(commit_markers, "POLL_SECONDS", 3600.0)
    before = commit_detection.marker(), commit_detection.settings_marker()

    with django_assert_num_queries(0):
        assert (commit_detection.marker(), commit_detection.settings_marker()) == before


@pytest.mark.parametrize("event", ["traffic", "setting", "silence"])
def test_scheduler_skips_work_without_asking(monkeypatch, django_assert_num_queries, event):
    monkeypatch.setattr(commit_detection, "QUIET_SECONDS", 0.0)
    monkeypatch.setattr(commit_markers, "POLL_SECONDS", 3600.0)
    commit_detection.quiet_marks()
    idle = commit_detection.quiet_marks()

    if event == "silence":
        monkeypatch.setattr(commit_markers, "POLL_SECONDS", 0.0)
    else:
        commit.run(add_traffic if event == "traffic" else change_setting)

    with django_assert_num_queries(0):
        assert idle.is_unchanged_at(commit_detection.known_marks()) == (event == "traffic")


def test_reads_of_all_buckets_outlast_traffic(monkeypatch):
    before, later = bucket_reads.bucket_marks(), clock.monotonic() + 60
    add_traffic()
    monkeypatch.setattr(clock, "monotonic", lambda: later)
    assert bucket_reads.bucket_marks() == before

    change_setting()
    later += 60
    assert bucket_reads.bucket_marks() != before


def test_change_is_noticed_before_the_sequence_exists():
    database.execute(f"DROP SEQUENCE {commit_markers.SEQUENCE}", ())
    try:
        before = commit_detection.settings_marker()
        commit.run(change_setting)
        assert commit_detection.settings_marker() != before
    finally:
        commit_markers.create_sequence()

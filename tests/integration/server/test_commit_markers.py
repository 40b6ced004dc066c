"""On PostgreSQL, a change of settings reaches the node's workers on all machines."""

import pytest

from cluster.models import SeedContact
from replication.models import Lane
from rs3gw.common import clock, commit_detection, database, version_files
from rs3gw.common.postgresql import commit_markers
from rs3gw.storage import commit

pytestmark = pytest.mark.django_db(transaction=True)


def change_setting():
    SeedContact.objects.create(address="one:1", node_id="b", met_at=clock.utcnow())


@pytest.mark.parametrize("run", [commit.run, lambda change: change()])
def test_commits_of_another_machine_are_told_apart(monkeypatch, run):
    monkeypatch.setattr(version_files, "renew", lambda _: None)
    monkeypatch.setattr(commit_markers, "POLL_SECONDS", 0.0)
    everything, settings = commit_detection.marker(), commit_detection.settings_marker()

    run(lambda: Lane.objects.create(destination_kind="member", destination="b", shard=0))
    assert commit_detection.marker() != everything
    assert commit_detection.settings_marker() == settings

    run(change_setting)
    assert commit_detection.settings_marker() != settings


def test_server_is_not_asked_for_each_cached_read(monkeypatch, django_assert_num_queries):
    monkeypatch.setattr(commit_markers, "POLL_SECONDS", 3600.0)
    before = commit_detection.marker(), commit_detection.settings_marker()

    with django_assert_num_queries(0):
        assert (commit_detection.marker(), commit_detection.settings_marker()) == before


def test_change_is_noticed_before_the_sequence_exists():
    database.execute(f"DROP SEQUENCE {commit_markers.SEQUENCE}", ())
    try:
        before = commit_detection.settings_marker()
        commit.run(change_setting)
        assert commit_detection.settings_marker() != before
    finally:
        commit_markers.create_sequence()

"""A recovery from the disks brings the records of a takeover back, but not its catalog."""

import sqlite3
from contextlib import closing

import pytest

from replication.log.status import selectors
from replication.models import JobKind
from rs3gw.conditions.findings.minio_findings import minio_findings
from rs3gw.importing.drives import minio_catalog, takeover_status
from rs3gw.importing.drives.takeover_status import Stage
from tests.integration.importing.minio.takeovers import filled, takeover  # noqa: F401

# ruff: noqa: F811


@pytest.fixture(scope="module")
def old():
    with filled(4) as volume:
        yield volume


@pytest.fixture
def copied(takeover, old):
    takeover.use(old.minio).start()
    takeover.copy()
    return takeover


def start_without_catalog(takeover, settings, *, is_clustered=True):
    settings.RS3GW_CLUSTER_ENABLED = is_clustered
    minio_catalog.delete()
    takeover.start()
    # This process has not registered as a member, so a cluster would have no room.
    settings.RS3GW_CLUSTER_ENABLED = False


def test_lone_node_looks_for_changes_of_minio_and_ends_verified(copied, settings):
    start_without_catalog(copied, settings, is_clustered=False)

    assert takeover_status.unchecked_buckets() == []
    copied.copy()
    assert selectors.buckets_lacking_imported_objects() == set()
    assert takeover_status.current().stage is Stage.DONE


def test_verified_buckets_stay_checked(copied, settings):
    start_without_catalog(copied, settings)

    assert takeover_status.open_job(JobKind.RECHECK) is None
    assert selectors.buckets_lacking_imported_objects() == set()
    assert takeover_status.current().stage is Stage.DONE


@pytest.mark.parametrize("is_clustered", [True, False])
def test_removed_files_stay_removed(copied, settings, is_clustered):
    copied.remove_files()

    start_without_catalog(copied, settings, is_clustered=is_clustered)

    assert takeover_status.current().stage is Stage.REMOVED
    assert list(minio_findings()) == []
    assert selectors.buckets_lacking_imported_objects() == set()


def test_only_a_bucket_with_an_unknown_version_is_checked_again(takeover, old, settings):
    takeover.use(old.minio).start()
    # As if only a drive that is missing for now had this key.
    with closing(sqlite3.connect(minio_catalog.path())) as catalog, catalog:
        catalog.execute("DELETE FROM versions WHERE key = 'a0'")
    takeover.copy()

    start_without_catalog(takeover, settings)

    assert selectors.buckets_lacking_imported_objects() == {"plain"}
    status = takeover_status.current()
    assert status.stage is Stage.CHECKING and "0.5.0" not in status.advice
    assert takeover.check().last_error == ""
    assert "a0" in takeover.keys("plain")
    assert takeover_status.unchecked_buckets() == []

"""Which buckets lack objects that an import has not copied yet."""

import pytest

from replication.jobs import controls
from replication.log.status.selectors import buckets_lacking_imported_objects
from replication.log.writes import bucket_writes
from replication.models import CopyJob
from rs3gw.importing.core.import_plan import Phase
from tests.helpers.fixtures.staged_imports import advance_import, start_import


@pytest.mark.parametrize("is_from_drives", [False, True])
@pytest.mark.parametrize(
    ("phase", "left", "is_lacking"),
    [
        ("", 0, True),
        (Phase.COUNT, 0, True),
        (Phase.COPY, 0, True),
        (Phase.READY, 1, True),
        (Phase.READY, 0, False),
        (Phase.LAST, 0, True),
        (Phase.PROTECT, 0, False),
    ],
)
def test_open_import_lacks_objects_until_it_has_copied_all(
    bucket, is_from_drives, phase, left, is_lacking
):
    advance_import(start_import(bucket.name, is_from_drives=is_from_drives), str(phase), left=left)

    assert buckets_lacking_imported_objects() == ({bucket.name} if is_lacking else set())


@pytest.mark.parametrize(
    ("is_from_drives", "phase", "is_lacking"),
    [(True, Phase.COPY, True), (True, Phase.PROTECT, False), (False, Phase.COPY, False)],
)
def test_cancelled_import_lacks_objects_only_of_drives(bucket, is_from_drives, phase, is_lacking):
    job = start_import(bucket.name, is_from_drives=is_from_drives)
    advance_import(job, str(phase))
    controls.cancel(job, author="")

    assert buckets_lacking_imported_objects() == ({bucket.name} if is_lacking else set())


@pytest.mark.parametrize("options", [{}, {"is_checked": False}, {"is_checked": True}])
def test_finished_import_of_drives_lacks_objects_until_it_is_checked(bucket, options):
    job = start_import(bucket.name, is_from_drives=True)
    advance_import(job, str(Phase.PROTECT), is_done=True)
    # The jobs of release 0.5.0 do not have the option.
    CopyJob.objects.update(options={"is_from_drives": True, **options})

    assert bool(buckets_lacking_imported_objects()) != options.get("is_checked", False)


def test_later_import_makes_up_for_a_cancelled_one(bucket):
    controls.cancel(start_import(bucket.name, is_from_drives=True), author="")
    advance_import(start_import(bucket.name), str(Phase.LAST), is_done=True)

    assert not buckets_lacking_imported_objects()


def test_deleted_bucket_lacks_nothing(bucket):
    controls.cancel(start_import(bucket.name, is_from_drives=True), author="")
    bucket_writes.delete_bucket(bucket=bucket)

    assert not buckets_lacking_imported_objects()

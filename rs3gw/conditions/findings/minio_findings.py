"""Reports the problems of a node that shares its drives with the files of a former MinIO server.

In a takeover, a node runs on MinIO's drives, and copies and checks MinIO's objects in the
background. `machine_findings` calls `minio_findings` when it collects the node's current problems
for the overview page, the REST API, the metrics and the alerts. A `Finding` is one occurrence of a
problem, and the module `declared` defines the kinds of problems.

A folder of the node is "unsafe" if it lies on one of MinIO's drives and is not hidden. If MinIO is
started again, it shows such a folder as an empty bucket, and removing that bucket erases the node's
files.
The setting `RS3GW_MINIO_DRIVES` lists the drives that this node takes over, if any.
"""

from collections.abc import Iterator

from django.conf import settings

from replication.models import TakenBucket
from rs3gw.common.cache import Expiring
from rs3gw.common.environment import minio_drives
from rs3gw.common.prepared_query import prepared_exists
from rs3gw.common.slots import Slot
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.storage.disks import disk_list

# How long the two cached answers below are kept, so that frequent calls rarely touch the disks.
FRESH_SECONDS = 60.0
# A `Slot` is a callback into a package that this module may not import; `rs3gw.wiring` connects it.
# `key_findings` returns the findings about imported access keys that need an admin's decision.
# `takeover_findings` returns those about the copying and checking of the objects.
key_findings: Slot[[], list[Finding]] = Slot()
takeover_findings: Slot[[], Iterator[Finding]] = Slot()


def _why_folders_are_unsafe() -> list[str]:
    """Return a warning for each of the node's folders that MinIO would take for a bucket."""
    disk_folders = [disk.path for disk in disk_list.all_disks() if disk.is_working]
    return minio_drives.why_any_is_unsafe([settings.RS3GW_DATA_DIR, *disk_folders])


# `Expiring.get()` calls the function, and reuses its result for the given number of seconds.
_unsafe_folder_warnings = Expiring(_why_folders_are_unsafe, FRESH_SECONDS)
# Whether any bucket came from a takeover. Even a node without MinIO's drives can have such buckets:
# if it has replaced the node that had the drives, it carries on checking the copied objects.
# `prepared_exists` turns the query into a function that returns whether there is any row.
_has_taken_buckets = Expiring(prepared_exists(TakenBucket.objects.all()), FRESH_SECONDS)


def minio_findings() -> Iterator[Finding]:
    """Yield the findings about unsafe folders, MinIO's access keys and the takeover's progress."""
    if warnings := _unsafe_folder_warnings.get():
        # One finding stands for all unsafe folders: it describes the first, and counts them all.
        yield declared.FOLDER_IN_MINIO.finding(detail=warnings[0], value=len(warnings))
    if settings.RS3GW_MINIO_DRIVES:
        yield from key_findings()
    if settings.RS3GW_MINIO_DRIVES or _has_taken_buckets.get():
        yield from takeover_findings()

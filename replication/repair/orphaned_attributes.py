"""Deletes the attributes that arrived after their version was deleted for good.

The regular cleanup looks only at the newest rows. The scrub looks at all.
"""

from django.conf import settings

from replication.log.status import selectors
from rs3gw.common import clock, database, hlc
from rs3gw.storage.models import VersionAttribute

PAGE_ROWS = 100
NEWEST = 2**62
_PAGE = (
    "SELECT id, actor, seq, set_hlc < %s AND NOT EXISTS "
    "(SELECT 1 FROM storage_objectversion v WHERE v.actor = a.actor AND v.seq = a.seq) "
    "FROM storage_versionattribute a WHERE id < %s ORDER BY id DESC LIMIT %s"
)


def purge_page(before_id: int = NEWEST) -> tuple[list[int], int]:
    """Return the IDs that were looked at, the highest first, and how many rows were deleted."""
    age_ms = int(settings.RS3GW_TOMBSTONE_MIN_AGE_SECONDS * 1000)
    # Read first: a version that arrives in between must not count as deleted.
    applied = selectors.applied_ranges()
    page = database.fetch_all(_PAGE, (hlc.pack(clock.now_ms() - age_ms), before_id, PAGE_ROWS))
    gone = [
        row_id
        for row_id, actor, seq, is_orphan in page
        if is_orphan and actor in applied and applied[actor].contains(seq)
    ]
    removed = VersionAttribute.objects.filter(pk__in=gone).delete()[0] if gone else 0
    return [row[0] for row in page], removed

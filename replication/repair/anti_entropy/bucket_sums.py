"""Reads the entries behind the sums that `index_sums` keeps for each bucket.

Those sums depend neither on the bucket's name nor on bodies, so a complete copy has the same.
"""

from collections.abc import Iterable, Sequence

from replication.repair.anti_entropy.database_triggers import COPIED_ATTRIBUTES, VERSIONS
from replication.repair.core.sum_arithmetic import SPAN_ENTRIES, Addend, Range, entry_hash
from replication.repair.index_repair import is_valid_text
from rs3gw.common.database import fetch_all
from rs3gw.storage.core.copy_wanted import STAND_IN

# With `+ 0` the database reads the span, and not the whole bucket.
_ENTRIES = " UNION ALL ".join(
    f"SELECT t.key, {source} "
    "WHERE t.actor = %s AND t.seq BETWEEN %s AND %s AND t.bucket_id + 0 = %s"
    for source in (f"{VERSIONS.values('t')} FROM {VERSIONS.table} t", COPIED_ATTRIBUTES)
)
_STAND_IN = (
    "SELECT 1 FROM storage_objectversion "  # noqa: S608  (our own number)
    f'WHERE "placing" >= {STAND_IN} AND bucket_id = %s LIMIT 1'
)


def has_stand_ins(bucket_id: int) -> bool:
    """Such a version has another dot than its original, so sums cannot tell that both are one."""
    return bool(fetch_all(_STAND_IN, (bucket_id,)))


def addends(bucket_id: int, spans: Iterable[Range]) -> Sequence[Addend]:
    """Return what the sums of some spans consist of. An unreadable key counts as missing."""
    found = []
    for actor, span in spans:
        bounds = actor, span * SPAN_ENTRIES, (span + 1) * SPAN_ENTRIES - 1, bucket_id
        found += [
            Addend(actor, seq, entry_hash("", seq, text), key, is_attribute=signed_bucket < 0)
            for key, signed_bucket, _, seq, text in fetch_all(_ENTRIES, bounds * 2)
            if is_valid_text(key)
        ]
    return found

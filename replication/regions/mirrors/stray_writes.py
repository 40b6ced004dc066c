"""Finds what was written to a copy while no mirror covered it.

Such a write never reaches the original, and would hide the original's object of the same key.
"""

from collections.abc import Iterator, Mapping
from itertools import islice, takewhile

from replication.log.errors import ControlError
from replication.log.status import rule_index
from replication.regions.agreed import mirror_buckets, mirror_terms, region_identity
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.core.mirror_membership import Reason
from replication.regions.gate.core import locks
from replication.regions.mirrors import mirror_rules
from rs3gw.common import clock, hlc
from rs3gw.storage.models import ObjectState, ObjectVersion

NAMES_SHOWN = 5


def require_none(accepted: Mirror) -> None:
    """Raise `ControlError` if new terms take a copy in again that has such writes."""
    if names := sorted(set(islice(_written_since(_uncovered_copies(accepted)), NAMES_SHOWN))):
        raise ControlError(
            f"Objects were written here while the mirror did not cover them, such as "
            f"{', '.join(names)}. They would hide those of {accepted.region}. Copy the ones that "
            "you need there, delete them here with their versions, and accept again. Or leave "
            "their buckets out of the mirror."
        )


def _uncovered_copies(accepted: Mirror) -> dict[int, int]:
    """Return since when each copy that returns to the mirror was outside it, by its id."""
    last, region = mirror_terms.last_mirror_with(accepted.region), accepted.region
    if last is None:
        return {}
    ended_hlc = 0 if mirror_terms.active_mirror_with(region) else mirror_terms.last_end_hlc(region)
    sent_back, found = rule_index.rules_to_region(region).by_bucket, {}
    for bucket in mirror_rules.served_buckets():
        is_own = mirror_buckets.decide(accepted, bucket) in (Reason.MADE_AT_PARTNER, Reason.ADOPTED)
        if is_own or bucket.name in sent_back or not mirror_buckets.would_include(accepted, bucket):
            continue
        newest_first = reversed(last.revisions)
        outside = list(takewhile(lambda terms: not terms.covers(bucket.name), newest_first))  # noqa: B023
        since_hlc = hlc.pack(outside[-1].since_ms) if outside else ended_hlc
        # A standby that has taken over sends what it wrote meanwhile.
        if 0 < since_hlc < hlc.pack(mirror_terms.counts_since_ms(accepted, bucket)):
            found[bucket.pk] = since_hlc
    return found


def _written_since(since_hlc: Mapping[int, int]) -> Iterator[str]:
    """Yield the names of such versions, except locked ones, which nobody could delete."""
    now, first_hlc = clock.utcnow().isoformat(), min(since_hlc.values(), default=0)
    columns = ("hlc", "bucket_id", "bucket__name", "key", "state", "headers__lock")
    for actor in region_identity.own_frontiers() if since_hlc else ():
        versions = ObjectVersion.objects.filter(actor=actor).order_by("-seq").values_list(*columns)
        for at_hlc, bucket_id, name, key, state, lock in versions.iterator():
            if at_hlc < first_hlc:
                break
            is_stray = bucket_id in since_hlc and at_hlc >= since_hlc[bucket_id]
            if (
                is_stray
                and state != ObjectState.TOMBSTONE
                and not locks.describe_lock(lock or {}, now)
            ):
                yield f"{name}/{key}"

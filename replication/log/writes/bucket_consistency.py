"""The consistency settings of each bucket, and its effective write mode."""

import logging
from functools import lru_cache
from uuid import UUID

from cluster import selectors as cluster_selectors
from cluster.conf import default_write_mode
from cluster.core.config import ReplicationMode
from replication.log import bucket_state, registers, write_holds
from replication.log.core.consistency_and_quorum_sizes import (
    DEFAULT,
    BadConsistency,
    Consistency,
    ReadMode,
    effective_write_mode,
    is_degraded,
    parse,
)
from replication.log.writes import write_modes
from rs3gw.common import cache, clock, process_state
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
SETTING = "consistency"


def consistency_of(bucket: Bucket) -> Consistency:
    return _cached_consistency(bucket.pk, bucket.incarnation, bucket.settings_revision)


@process_state.resettable
@lru_cache(maxsize=10_000)
def _cached_consistency(pk: int, _incarnation: UUID, _revision: int) -> Consistency:
    bucket = Bucket.objects.filter(pk=pk).first()
    if bucket is None:
        return DEFAULT
    value = registers.settings_of(*bucket_state.undeleted_generations(bucket)).read(SETTING)
    try:
        return DEFAULT if value is None else parse(value["text"])
    except BadConsistency as error:
        # A newer version may have written it. Ask too many nodes rather than too few.
        logger.error("the consistency setting of bucket %s cannot be read: %s", bucket.name, error)  # noqa: TRY400
        return Consistency(write=ReplicationMode.QUORUM)


def has_local_reads(bucket: Bucket) -> bool:
    return consistency_of(bucket).read == ReadMode.LOCAL


def write_mode(bucket: Bucket) -> ReplicationMode:
    """Return the effective write mode of a bucket."""
    wanted, default = consistency_of(bucket), default_write_mode()
    if wanted.degrade_after_seconds:
        return effective_write_mode(wanted, default, downtimes_seconds())
    return wanted.write or default


@cache.cached_until_changed
def _buckets_with(setting: str) -> frozenset[str]:
    """Return the incarnations of the buckets that have a setting."""
    current = registers.BUCKET_SETTINGS.current(name=setting, is_deleted=False)
    return frozenset(one.part for one in current)


def _buckets_with_own_setting() -> list[Bucket]:
    found = _buckets_with(SETTING)
    if not found:
        return []
    generations = Bucket.objects.values_list("name", "incarnation")
    names = {name for name, incarnation in generations if str(incarnation) in found}
    return [one for one in selectors.list_buckets() if one.name in names]


def own_write_modes() -> dict[str, ReplicationMode]:
    """Return the effective write mode of each bucket that has a consistency setting, by name."""
    return {one.name: write_mode(one) for one in _buckets_with_own_setting()}


def modes_in_use() -> set[ReplicationMode]:
    """Return the write modes of the region and its buckets; `read: quorum` counts as `quorum`."""
    buckets = _buckets_with_own_setting()
    modes = {default_write_mode(), *map(write_mode, buckets)}
    if any(consistency_of(one).read == ReadMode.QUORUM for one in buckets):
        modes.add(ReplicationMode.QUORUM)
    return modes


def has_sync_buckets() -> bool:
    """Return whether a bucket has `sync` as its own write mode, and has not degraded to `async`."""
    return ReplicationMode.SYNCHRONOUS in own_write_modes().values()


def preflight(bucket: Bucket) -> None:
    """Refuse a write that the bucket's write mode cannot complete now, before its body is read.

    Raises:
        WriteRefused: Too few members can be reached, or another region is the main region.
    """
    write_holds.check_accepts_writes(bucket)
    write_modes.preflight(write_mode(bucket))


def requires_acks(bucket: Bucket) -> bool:
    """Return whether other members acknowledge writes to a bucket before the response."""
    return write_mode(bucket) != ReplicationMode.ASYNCHRONOUS


def is_pushed(bucket_name: str) -> bool:
    """Return whether writers push changes to the members; without a bucket, the default decides."""
    bucket = selectors.find_bucket(bucket_name)
    if bucket is None:
        return default_write_mode() != ReplicationMode.ASYNCHRONOUS
    return requires_acks(bucket)


def downtimes_seconds() -> list[float]:
    """Return the seconds since each unreachable member was last seen."""
    now = clock.utcnow()
    return [
        (now - node.last_seen).total_seconds()
        for node in cluster_selectors.registered_peers()
        if not node.is_routable
    ]


def degraded_buckets() -> list[str]:
    """Return the buckets that accept writes although members that must confirm them are down."""
    silences = downtimes_seconds()
    if not silences:
        return []
    names = []
    for one in registers.BUCKET_SETTINGS.current(name=SETTING, is_deleted=False):
        if not is_degraded(_parse_or_default(one.value), silences):
            continue
        bucket = selectors.find_incarnation(one.part)
        if bucket is not None and bucket.state in selectors.SERVED_STATES:
            names.append(bucket.name)
    return sorted(set(names))


def _parse_or_default(value: registers.SettingValue | None) -> Consistency:
    try:
        return parse(value["text"]) if value else DEFAULT
    except BadConsistency:
        return DEFAULT

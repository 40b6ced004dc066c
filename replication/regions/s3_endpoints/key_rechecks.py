"""Rechecks keys that were sent although another node may have had a newer state.

That happens while no majority answers, when a claim may have expired, and when another region
writes to the same bucket. The recheck makes the copy converge.
"""

import logging
from collections.abc import Sequence
from datetime import timedelta
from functools import partial

from cluster.errors import PeerError
from replication.core.rules import Rule, sort_by_priority
from replication.log.core.circuit_breaker import Permission
from replication.log.entry_conversion import stored_event
from replication.log.sending import link_breakers, throttling
from replication.log.status import owed_changes
from replication.models import (
    BucketReplicationConfig,
    DestinationKind,
    Lane,
    RegionKind,
    ReplicationRegion,
    UnconfirmedKey,
)
from replication.regions.s3_endpoints.endpoint_connection import Connection, connect
from replication.regions.s3_endpoints.errors import result_for_error, translate_errors
from replication.regions.s3_endpoints.key_sync import KeyUpdate, SyncCertainty, sync_key
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common import clock, stopping
from rs3gw.storage import selectors

logger = logging.getLogger(__name__)
ROUND_SECONDS = 20.0
FIRST_WAIT = timedelta(seconds=5)
PAUSE = timedelta(seconds=30)
RECHECKS_MAX = 12
DUE_MAX = 200
OPTIONAL_MAX = 5_000


def schedule_recheck(region: str, bucket: str, key: str, *, is_optional: bool = False) -> None:
    """Schedule a recheck of a key; an optional one is dropped if many are waiting."""
    if is_optional and UnconfirmedKey.objects.filter(region=region).count() >= OPTIONAL_MAX:
        # Regular comparisons find the others.
        return
    UnconfirmedKey.objects.get_or_create(
        region=region,
        bucket=bucket,
        key=key,
        defaults={"next_look_at": clock.utcnow() + FIRST_WAIT},
    )


def _schedule_next_attempt(row: UnconfirmedKey) -> bool:
    """Schedule the next recheck; return False after the last one.

    The last wait is more than five hours. A version that is still unknown by then was lost with its
    node, and the S3 region has the only copy.
    """
    if row.looks + 1 >= RECHECKS_MAX:
        row.delete()
        return False
    row.looks += 1
    row.next_look_at = clock.utcnow() + FIRST_WAIT * 2**row.looks
    row.save()
    return True


def _postpone_recheck(row: UnconfirmedKey) -> None:
    """Delay a recheck without counting it as an attempt."""
    row.next_look_at = clock.utcnow() + PAUSE
    row.save()


def recheck_due_keys() -> int:
    """Synchronise the unconfirmed keys that are due; return how many are confirmed now."""
    confirmed = 0
    for region in ReplicationRegion.objects.filter(kind=RegionKind.S3, is_enabled=True):
        due = UnconfirmedKey.objects.filter(region=region.name, next_look_at__lte=clock.utcnow())
        rows = list(due.order_by("next_look_at")[:DUE_MAX])
        link = link_breakers.region_key(region.name)
        if rows and link_breakers.get(link).permission(clock.now()) is Permission.SEND:
            try:
                confirmed += _recheck(region, rows)
            except (PeerError, TransferInterrupted) as error:
                logger.info("%s keys at %s wait: %s", len(rows), region.name, error)
    return confirmed


def _recheck(region: ReplicationRegion, rows: Sequence[UnconfirmedKey]) -> int:
    enabled = BucketReplicationConfig.in_effect.filter(region=region, is_enabled=True)
    rules = sort_by_priority(rule.to_rule() for rule in enabled.select_related("region"))
    if not rules:
        UnconfirmedKey.objects.filter(region=region.name).delete()
        return 0
    connection = connect(region, rules[0].target_bucket)
    deadline = clock.monotonic() + ROUND_SECONDS
    confirmed = 0
    for row in rows:
        certainty = _recheck_key(connection, rules, row, deadline)
        confirmed += certainty is SyncCertainty.SURE
        if certainty is SyncCertainty.UNCLAIMED or clock.monotonic() > deadline:
            # No majority answers now, so the other keys can wait.
            break
    return confirmed


def _recheck_key(
    connection: Connection, rules: Sequence[Rule], row: UnconfirmedKey, deadline: float
) -> SyncCertainty:
    update = _key_update_for(rules, row)
    if update is None:
        row.delete()
        return SyncCertainty.SURE
    sync = partial(sync_key, connection, update, lambda: clock.monotonic() > deadline)
    lanes = Lane.objects.filter(destination_kind=DestinationKind.REGION)
    if lane := lanes.filter(destination=connection.region).first():
        # A recheck may upload the object, which counts against the bandwidth limits.
        sync = partial(throttling.Flow(lane, update.rule, stopping.is_stopping).send, sync)
    try:
        with translate_errors(connection.address):
            _, certainty = sync()
    except Exception as error:
        result = result_for_error(error)
        if result is None:
            raise
        certainty = SyncCertainty.OVERTAKEN
        if result.code != "parked":
            _postpone_recheck(row)
            return certainty
    if certainty is SyncCertainty.SURE:
        row.delete()
    elif certainty is SyncCertainty.UNCLAIMED:
        _postpone_recheck(row)
    elif not _schedule_next_attempt(row):
        logger.warning("%s has a version that this region does not know; keeping it", row)
    return certainty


def _key_update_for(rules: Sequence[Rule], row: UnconfirmedKey) -> KeyUpdate | None:
    """Return the update for an unconfirmed key; None if no rule sends it any more."""
    bucket = selectors.find_bucket(row.bucket)
    if bucket is None:
        return None
    ranked = [rule for rule in rules if rule.bucket == row.bucket]
    state = owed_changes.newest_state(bucket, row.key, ranked)
    rule = state and owed_changes.copying_rule(ranked, stored_event(state, bucket))
    return KeyUpdate(bucket=bucket, key=row.key, rule=rule, has_new_tags=True) if rule else None

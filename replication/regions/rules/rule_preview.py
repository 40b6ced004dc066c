"""Previews a rule against the current objects of its bucket."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, takewhile

import zstandard
from django.conf import settings

from cluster import transport as cluster_transport
from cluster.rpc import call
from replication.core.filters import ObjectProperties
from replication.core.rules import Rule, sort_by_priority
from replication.log import entry_conversion
from replication.log.entry_conversion import entry_properties
from replication.log.errors import ControlError
from replication.log.sending import event_transport
from replication.log.status.owed_changes import copying_rule
from replication.models import BucketReplicationConfig, Lane, RegionKind, ReplicationRegion
from replication.regions.region_endpoints import SPACE
from replication.regions.rules import route_past
from replication.regions.rules.core import rule_edits
from replication.regions.rules.core.preview_counts import (
    Leaving,
    Sample,
    Tally,
    time_left_seconds,
    winning_rule,
)
from replication.regions.rules.effect_lookup import siblings
from replication.regions.sending import region_routes
from replication.regions.transforms import copy_policies
from replication.regions.transforms.core.event_rewriting import (
    choose_former_rule,
    may_orphan_copies,
)
from rs3gw.bodies import body_reads
from rs3gw.common import clock, database, process_state
from rs3gw.common.errors import SealError
from rs3gw.storage import rows, selectors
from rs3gw.storage.core.key_order import successor
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import BodyMissing, EncryptionKeyRequired

PAGE_ROWS = 500
SECONDS_MAX = 2.0
COMPRESSED_OBJECTS_MAX = 8
COMPRESSED_BYTES_MAX = 256 * 1024
# The preview repeats during typing, so the free space is cached.
FREE_BYTES_TTL_SECONDS = 30.0
_free_bytes_cache: dict[str, tuple[float, int | None]] = process_state.resettable({})
_PAGE = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    "WHERE bucket_id = %s AND key >= %s AND key <> %s AND is_latest AND state = 'live' "
    "ORDER BY key LIMIT %s"
)
_DELETES = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608
    "WHERE bucket_id = %s AND key >= %s AND (key, id) > (%s, %s) AND state <> 'live' "
    "ORDER BY key, id LIMIT %s"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Preview:
    """The predicted effect of a rule.

    Attributes:
        is_complete: False if the time ran out before all objects were counted.
        has_all_matches: Whether all objects under the filter's prefixes were; they come first.
        overlaps: The number of objects for which another rule wins, by that rule's name.
        wire_bytes: Bytes on the link, with the compression ratio of some samples.
        seconds_left: Duration at the rule's limit, else at the link's best rate so far; None if
            neither is known.
        leaving: Copies that the saved rule has sent and that this one would no longer select.
        earlier_deletes: Deletes that were skipped, and that the editor can choose to copy now.
        outdated_copies: Objects whose copies would be sent again, to get the rule's transforms.
        free_bytes: Free space of the node that answers there; None if unknown.
    """

    is_complete: bool
    has_all_matches: bool
    objects: int
    size_bytes: int
    left_out: int
    overlaps: dict[str, int]
    matched: list[Sample]
    unmatched: list[Sample]
    wire_bytes: int
    seconds_left: float | None
    leaving: Leaving
    earlier_deletes: int
    outdated_copies: int
    free_bytes: int | None
    warnings: list[str]

    @property
    def looked_at(self) -> int:
        return self.objects + self.left_out + sum(self.overlaps.values())


@dataclass(frozen=True, slots=True, kw_only=True)
class Trial:
    """The result of testing a rule with one key.

    With `is_there`, the object exists, and its tags, size and type were used.
    """

    key: str
    is_sent: bool
    reason: str
    is_there: bool


def evaluate_key(
    rule: Rule, key: str, tags: Mapping[str, str], *, leave_mirror: bool = False
) -> Trial:
    """Test a rule with a key, which need not exist; `tags`, if any, replace the object's."""
    bucket = selectors.find_bucket(rule.bucket)
    entry = None if bucket is None else selectors.find_entry(bucket, key)
    facts = ObjectProperties(key=key) if entry is None else entry_properties(entry)
    if tags:
        facts = replace(facts, tags=tags)
    reason = rule.filter.mismatch(facts) if rule.is_enabled else "the rule is off"
    others = siblings(rule, leave_mirror=leave_mirror)
    if reason:
        senders = (one for one in others if one.is_enabled and one.filter.accepts(facts))
        if sender := next(senders, None):
            reason += f", but the rule {sender.name} copies it"
    elif (winner := winning_rule(rule, others, facts)) is not rule:
        reason = f"the rule {winner.name} has a higher priority and applies instead"
    return Trial(key=key, is_sent=not reason, reason=reason, is_there=entry is not None)


def preview(rule: Rule, *, seconds_max: float | None = None, leave_mirror: bool = False) -> Preview:
    """Preview a rule against its bucket's objects; raise `ControlError` without a bucket."""
    bucket = selectors.find_bucket(rule.bucket)
    if bucket is None:
        raise ControlError(f"There is no bucket {rule.bucket!r}.")
    tally = Tally(rule, siblings(rule, leave_mirror=leave_mirror))
    samples: list[Entry] = []
    limit_seconds = SECONDS_MAX if seconds_max is None else seconds_max
    deadline, is_complete = clock.monotonic() + limit_seconds, True
    prefixes, has_all_matches = tuple(rule.filter.key_prefixes()), True
    for entry in chain(_objects_under(bucket.pk, prefixes), _objects_outside(bucket.pk, prefixes)):
        before = tally.objects
        tally.add(entry_properties(entry))
        if tally.objects > before and len(samples) < COMPRESSED_OBJECTS_MAX:
            samples.append(entry)
        if clock.monotonic() > deadline:
            is_complete, has_all_matches = False, not entry.key.startswith(prefixes)
            break
    share = _compression_ratio(samples, rule.compression_level) if rule.compression else 1.0
    wire_bytes = int(tally.size_bytes * share)
    free_bytes = _free_bytes(rule.region)
    row = BucketReplicationConfig.objects.filter(name=rule.name).select_related("region").first()
    at_ms = max(clock.now_ms(), row.places_since_ms if row else 0) + 1
    dated = route_past.after_edit(row.to_rule() if row else None, rule, at_ms=at_ms)
    return Preview(
        is_complete=is_complete,
        has_all_matches=has_all_matches,
        objects=tally.objects,
        size_bytes=tally.size_bytes,
        left_out=tally.left_out,
        overlaps=tally.overlaps,
        matched=tally.matched,
        unmatched=tally.unmatched,
        wire_bytes=wire_bytes,
        seconds_left=time_left_seconds(wire_bytes, _bytes_per_second(rule)),
        leaving=copies_no_longer_selected(rule, seconds_max=limit_seconds),
        earlier_deletes=count_earlier_deletes(dated, seconds_max=limit_seconds),
        outdated_copies=tally.objects if dated.past.reshaped_ms == at_ms else 0,
        free_bytes=free_bytes,
        warnings=[
            *_warnings(tally, free_bytes, has_all_matches=has_all_matches),
            *_policy_warnings(rule),
        ],
    )


def copies_no_longer_selected(edited: Rule, *, seconds_max: float | None = None) -> Leaving:
    """Return the objects that the saved rule has copied and that no rule selects after the edit."""
    result = Leaving()
    row = (
        BucketReplicationConfig.in_effect.filter(name=edited.name).select_related("region").first()
    )
    former = edited if row is None else row.to_rule()
    bucket = selectors.find_bucket(former.bucket)
    if bucket is None or not may_orphan_copies(former, edited):
        return result
    rules = siblings(former)
    if (edited.bucket, edited.region) == (former.bucket, former.region):
        rules.append(edited)
    ranked, sent_by = sort_by_priority(rules), [replace(former, is_enabled=True)]
    limit_seconds = SECONDS_MAX if seconds_max is None else seconds_max
    own, deadline = settings.RS3GW_REGION, clock.monotonic() + limit_seconds
    for entry in _objects_under(bucket.pk, former.filter.key_prefixes()):
        event = entry_conversion.event_from_entry(
            entry, bucket, origin_region=entry.origin_region or own
        )
        if choose_former_rule(sent_by, ranked, event, own_region=own) is not None:
            result.add(entry_properties(entry))
        if clock.monotonic() > deadline:
            result.is_complete = False
            break
    return result


def count_earlier_deletes(rule: Rule, *, seconds_max: float | None = None) -> int:
    """Return how many recorded deletes a rule skips only because they were made before its terms.

    The number is a minimum if the time runs out.
    """
    bucket = selectors.find_bucket(rule.bucket)
    if bucket is None or not rule.past.periods:
        return 0
    chosen, count, last = rule_edits.with_earlier_deletes(rule), 0, (rule.filter.fixed_prefix(), 0)
    deadline = clock.monotonic() + (SECONDS_MAX if seconds_max is None else seconds_max)
    while page := database.fetch_all(_DELETES, (bucket.pk, last[0], *last, PAGE_ROWS)):
        for entry in rows.intact_entries(page):
            event = entry_conversion.stored_event(entry, bucket)
            count += bool(copying_rule([chosen], event) and not copying_rule([rule], event))
        last = page[-1][2], page[-1][0]
        if clock.monotonic() > deadline or not last[0].startswith(rule.filter.fixed_prefix()):
            break
    return count


def _objects_under(bucket_id: int, prefixes: Sequence[str]) -> Iterator[Entry]:
    for prefix in prefixes:
        yield from _objects_between(bucket_id, prefix, successor(prefix))


def _objects_outside(bucket_id: int, prefixes: Sequence[str]) -> Iterator[Entry]:
    for start, end in zip(["", *map(successor, prefixes)], [*prefixes, None], strict=True):
        if start is not None and start != end:
            yield from _objects_between(bucket_id, start, end)


def _objects_between(bucket_id: int, start: str, end: str | None) -> Iterator[Entry]:
    return takewhile(lambda entry: end is None or entry.key < end, _objects_from(bucket_id, start))


def _objects_from(bucket_id: int, start: str) -> Iterator[Entry]:
    last = ""
    while page := database.fetch_all(_PAGE, (bucket_id, last or start, last, PAGE_ROWS)):
        yield from rows.intact_entries(page)
        last = page[-1][2]


def _compression_ratio(samples: list[Entry], level: int) -> float:
    """Return the compression ratio of these objects' first bytes."""
    plain, compressed = 0, 0
    compressor = zstandard.ZstdCompressor(level=level)
    for entry in samples:
        try:
            length = min(COMPRESSED_BYTES_MAX, entry.size_bytes)
            data = b"".join(body_reads.open_body(entry, 0, length)) if length else b""
        except BodyMissing, EncryptionKeyRequired, SealError:
            continue
        plain += len(data)
        compressed += min(len(data), len(compressor.compress(data)))
    return compressed / plain if plain else 1.0


def _bytes_per_second(rule: Rule) -> float:
    if rule.bandwidth_bytes_per_second:
        return float(rule.bandwidth_bytes_per_second)
    lanes = Lane.objects.filter(destination_kind="region", destination=rule.region)
    return max(lanes.values_list("peak_bytes_per_second", flat=True), default=0.0)


def _free_bytes(region_name: str) -> int | None:
    asked_at, free_bytes = _free_bytes_cache.get(region_name, (-FREE_BYTES_TTL_SECONDS, None))
    now = clock.monotonic()
    if now - asked_at >= FREE_BYTES_TTL_SECONDS:
        free_bytes = _fetch_free_bytes(region_name)
        _free_bytes_cache[region_name] = now, free_bytes
    return free_bytes


def _fetch_free_bytes(region_name: str) -> int | None:
    region = ReplicationRegion.objects.filter(name=region_name, is_enabled=True).first()
    if region is None or not region.sealed_pairing_key:
        return None
    try:
        client = event_transport.reachable_client(region_routes.region_destination(region))
        return call(client, SPACE, None)
    except cluster_transport.PeerError:
        return None


def _policy_warnings(rule: Rule) -> tuple[str, ...]:
    """Return which parts of the policy stay here; an S3 endpoint gets no settings anyway."""
    is_s3 = ReplicationRegion.objects.filter(name=rule.region, kind=RegionKind.S3).exists()
    return () if is_s3 else copy_policies.policy_warnings(rule)


def _warnings(tally: Tally, free_bytes: int | None, *, has_all_matches: bool) -> list[str]:
    warnings = []
    if has_all_matches and not tally.objects and not tally.overlaps:
        warnings.append("No object matches now. New ones may.")
    for name, count in tally.overlaps.items():
        many = "1 object matches" if count == 1 else f"{count:,} objects match"
        warnings.append(f"{many}, but the rule {name} has a higher priority.")
    if free_bytes is not None and tally.size_bytes > free_bytes:
        warnings.append("The destination has less free space than these objects need.")
    return warnings

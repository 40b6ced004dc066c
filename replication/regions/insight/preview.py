"""Previews a rule against the current objects of its bucket."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

import zstandard
from django.conf import settings

from cluster import transport as cluster_transport
from replication.core.filters import Facts
from replication.core.rules import Rule, by_rank
from replication.log import bodies, entries, transport
from replication.log.errors import ControlError
from replication.models import BucketReplicationConfig, Lane, ReplicationRegion
from replication.regions import routing
from replication.regions.core.preview import Leaving, Sample, Tally, deciding, time_left_seconds
from replication.regions.core.rewriting import choose_former, may_leave
from rs3gw.common import clock, database
from rs3gw.storage import rows, selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import BodyMissing

PAGE_ROWS = 2000
SECONDS_MAX = 2.0
COMPRESSED_OBJECTS_MAX = 8
COMPRESSED_BYTES_MAX = 256 * 1024
SPACE_PATH = "/_cluster/space"
SPACE_SECONDS = 2.0
# The preview is repeated while somebody types, so the free space is remembered.
SPACE_KEPT_SECONDS = 30.0
_spaces: dict[str, tuple[float, int | None]] = {}
_PAGE = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    "WHERE bucket_id = %s AND key > %s AND is_latest AND state = 'live' ORDER BY key LIMIT %s"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Preview:
    """What a rule would do.

    Attributes:
        is_complete: Whether all objects were counted; else the counts are those of a part.
        overlaps: Objects that another rule decides about, by its name.
        unmatched: Some that do not, with the reason.
        wire_bytes: What crosses the link, after the compression that samples show.
        seconds_left: How long that takes at the rule's limit, else at the link's best rate so far;
            None when neither is known.
        leaving: What the rule of that name has sent, and this one would leave there.
        free_bytes: Free space of the node that answers there; None when nothing is known.
    """

    is_complete: bool
    objects: int
    size_bytes: int
    left_out: int
    overlaps: dict[str, int]
    matched: list[Sample]
    unmatched: list[Sample]
    wire_bytes: int
    seconds_left: float | None
    leaving: Leaving
    free_bytes: int | None
    warnings: list[str]

    @property
    def looked_at(self) -> int:
        return self.objects + self.left_out + sum(self.overlaps.values())


@dataclass(frozen=True, slots=True, kw_only=True)
class Trial:
    """What a rule would do with one key.

    Attributes:
        is_there: Whether the bucket holds it, so that its own tags, size and type were used.
    """

    key: str
    is_sent: bool
    reason: str
    is_there: bool


def try_key(rule: Rule, key: str, tags: Mapping[str, str]) -> Trial:
    """Return what a rule would do with a key, which need not exist.

    It is tried with these tags; without any, with those that the object has.
    """
    bucket = selectors.find_bucket(rule.bucket)
    entry = None if bucket is None else selectors.find_entry(bucket, key)
    facts = Facts(key=key) if entry is None else _facts(entry)
    if tags:
        facts = replace(facts, tags=tags)
    reason = "" if rule.is_enabled else "the rule is off"
    reason = reason or rule.filter.mismatch(facts)
    if not reason:
        decides = deciding(rule, _rivals(rule), facts)
        if decides is not rule:
            reason = f"the rule {decides.name} has a higher priority, and decides"
    return Trial(key=key, is_sent=not reason, reason=reason, is_there=entry is not None)


def _rivals(rule: Rule) -> list[Rule]:
    others = BucketReplicationConfig.objects.filter(bucket=rule.bucket, region__name=rule.region)
    return [row.to_rule() for row in others.exclude(name=rule.name).select_related("region")]


def preview(rule: Rule, *, seconds_max: float | None = None) -> Preview:
    """Return what a rule would do with what its bucket holds now.

    Raises:
        ControlError: There is no such bucket.
    """
    bucket = selectors.find_bucket(rule.bucket)
    if bucket is None:
        raise ControlError(f"There is no bucket {rule.bucket!r}.")
    tally = Tally(rule, _rivals(rule))
    samples: list[Entry] = []
    limit_seconds = SECONDS_MAX if seconds_max is None else seconds_max
    deadline, is_complete = clock.monotonic() + limit_seconds, True
    for entry in _objects(bucket.pk):
        before = tally.objects
        tally.add(_facts(entry))
        if tally.objects > before and len(samples) < COMPRESSED_OBJECTS_MAX:
            samples.append(entry)
        if clock.monotonic() > deadline:
            is_complete = False
            break
    share = _compressed_share(samples, rule.compression_level) if rule.compression else 1.0
    wire_bytes = int(tally.size_bytes * share)
    free_bytes = _free_bytes(rule.region)
    return Preview(
        is_complete=is_complete,
        objects=tally.objects,
        size_bytes=tally.size_bytes,
        left_out=tally.left_out,
        overlaps=tally.overlaps,
        matched=tally.matched,
        unmatched=tally.unmatched,
        wire_bytes=wire_bytes,
        seconds_left=time_left_seconds(wire_bytes, _rate(rule)),
        leaving=leaving(rule, seconds_max=limit_seconds),
        free_bytes=free_bytes,
        warnings=_warnings(tally, free_bytes),
    )


def leaving(wanted: Rule, *, seconds_max: float | None = None) -> Leaving:
    """Return the objects that the saved rule has copied and that no rule selects after the edit."""
    found = Leaving()
    row = BucketReplicationConfig.objects.filter(name=wanted.name).select_related("region").first()
    former = wanted if row is None else row.to_rule()
    bucket = selectors.find_bucket(former.bucket)
    if bucket is None or not may_leave(former, wanted):
        return found
    others = BucketReplicationConfig.objects.filter(
        bucket=former.bucket, region__name=former.region
    )
    rules = [row.to_rule() for row in others.exclude(name=former.name).select_related("region")]
    if (wanted.bucket, wanted.region) == (former.bucket, former.region):
        rules.append(wanted)
    ranked, sent_by = by_rank(rules), [replace(former, is_enabled=True)]
    limit_seconds = SECONDS_MAX if seconds_max is None else seconds_max
    own, deadline = settings.RS3GW_REGION, clock.monotonic() + limit_seconds
    for entry in _objects(bucket.pk):
        event = entries.entry_event(entry, bucket, origin_region=entry.origin_region or own)
        if choose_former(sent_by, ranked, event, own_region=own) is not None:
            found.add(_facts(entry))
        if clock.monotonic() > deadline:
            found.is_complete = False
            break
    return found


def _objects(bucket_id: int) -> Iterator[Entry]:
    last = ""
    while page := database.fetch_all(_PAGE, (bucket_id, last, PAGE_ROWS)):
        yield from rows.intact_entries(page)
        last = page[-1][2]


def _facts(entry: Entry) -> Facts:
    headers = entry.headers
    return Facts(
        key=entry.key,
        tags=headers.tags,
        size_bytes=entry.size_bytes,
        content_type=headers.content_type,
        metadata=headers.metadata,
    )


def _compressed_share(samples: list[Entry], level: int) -> float:
    """Return the compression ratio of these objects' first bytes."""
    plain, compressed = 0, 0
    compressor = zstandard.ZstdCompressor(level=level)
    for entry in samples:
        try:
            length = min(COMPRESSED_BYTES_MAX, entry.size_bytes)
            data = b"".join(bodies.open_body(entry, 0, length)) if length else b""
        except BodyMissing:
            continue
        plain += len(data)
        compressed += min(len(data), len(compressor.compress(data)))
    return compressed / plain if plain else 1.0


def _rate(rule: Rule) -> float:
    if rule.bandwidth_bytes_per_second:
        return float(rule.bandwidth_bytes_per_second)
    lanes = Lane.objects.filter(destination_kind="region", destination=rule.region)
    return max(lanes.values_list("peak_bytes_per_second", flat=True), default=0.0)


def _free_bytes(region_name: str) -> int | None:
    asked_at, known = _spaces.get(region_name, (-SPACE_KEPT_SECONDS, None))
    now = clock.monotonic()
    if now - asked_at >= SPACE_KEPT_SECONDS:
        known = _ask_for_space(region_name)
        _spaces[region_name] = now, known
    return known


def _ask_for_space(region_name: str) -> int | None:
    region = ReplicationRegion.objects.filter(name=region_name, is_enabled=True).first()
    if region is None or not region.sealed_pairing_key:
        return None
    try:
        client = transport.reachable_client(routing.destination_of(region))
        answer = client.request("GET", SPACE_PATH, timeout_seconds=SPACE_SECONDS)
        return int(answer.body)
    except (cluster_transport.PeerError, ValueError):
        return None


def _warnings(tally: Tally, free_bytes: int | None) -> list[str]:
    found = []
    if not tally.objects and not tally.overlaps:
        found.append("No object matches now. New ones may.")
    for name, count in tally.overlaps.items():
        found.append(f"{count} objects match, but the rule {name} has a higher priority.")
    if free_bytes is not None and tally.size_bytes > free_bytes:
        found.append("The destination has less free space than these objects need.")
    return found

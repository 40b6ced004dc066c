"""Whether a version has arrived in the regions that its bucket goes to; every node can say.

Each node knows how far its own lanes are and tells the others by gossip. What it was told is kept
in memory and, because the teller may be gone tomorrow, in a row for each disk. All that is asked
here is answered from what was read up to a second ago: reads of objects ask each time.
"""

import logging
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Generic, TypeVar

from django.conf import settings
from django.db.models import Q

from cluster import selectors as cluster_selectors
from replication.core.rules import Rule, by_rank
from replication.log import drain, links
from replication.log.core.progress import ranges_of
from replication.log.entries import facts_of_entry
from replication.log.progress import SHARD_MASK
from replication.models import (
    AppliedActor,
    BucketReplicationConfig,
    Delivery,
    DeliveryState,
    DestinationKind,
    MemberFrontier,
    ToldArrival,
)
from replication.regions.core.replication_status import (
    ArrivalStatus,
    Progress,
    overall,
    regions_reached,
    told_from_json,
    told_to_json,
)
from rs3gw.common import clock, hlc, identity, shared
from rs3gw.storage import rows
from rs3gw.storage.core.objects import Entry

logger = logging.getLogger(__name__)
FRESH_SECONDS = 1.0
OWN_FRESH_SECONDS = 0.5
STORE_INTERVAL_SECONDS = 5.0
# Changes beside a lane that are told one by one; behind the last of them all counts as pending.
ASIDE_MAX = 1000
# Where a region needs a new copy, the log no longer holds all that it lacks: nothing is certain.
_LANES = (
    "SELECT l.destination, c.actor, c.seq, (SELECT e.seq FROM replication_replicationeventrecord e "
    "WHERE e.shard = l.shard AND e.position > l.cursor AND e.actor = c.actor "
    "ORDER BY e.position LIMIT 1) "
    "FROM replication_lane l JOIN storage_clockshard c ON c.shard = l.shard "
    "WHERE l.destination_kind = 'region' AND l.state <> 'resync'"
)
T = TypeVar("T")
Told = Mapping[str, Mapping[int, Progress]]


class _Fresh(Generic[T]):
    """A value that is read again when it is asked for and too old."""

    def __init__(self, read: Callable[[], T], seconds: float) -> None:
        self._read = read
        self._seconds = seconds
        self._lock = threading.Lock()
        self._kept: tuple[float, T] | None = None

    def get(self) -> T:
        """Return the value; one thread reads it, the others go on with what is known."""
        now, kept = clock.monotonic(), self._kept
        if kept is not None and 0 <= now - kept[0] < self._seconds:
            return kept[1]
        if not self._lock.acquire(blocking=kept is None):
            assert kept is not None
            return kept[1]
        try:
            value = self._read()
            self._kept = (now, value)
            return value
        finally:
            self._lock.release()

    def forget(self) -> None:
        """Read it anew at the next question."""
        self._kept = None


@dataclass(frozen=True, slots=True)
class Arrival:
    """Where a version stands.

    Attributes:
        status: One word for all regions.
        regions: A word for each region that it goes to, by name.
    """

    status: ArrivalStatus
    regions: Mapping[str, ArrivalStatus] = field(default_factory=dict)


def is_replica(entry: Entry) -> bool:
    """Return whether another region wrote a version."""
    return entry.actor in _remote_writers.get()


def of_version(bucket_name: str, entry: Entry) -> Arrival | None:
    """Return where a version stands; None when no rule sends it anywhere."""
    if is_replica(entry):
        return Arrival(ArrivalStatus.REPLICA)
    rules = _rules.get().get(bucket_name)
    if not rules:
        return None
    regions: dict[str, ArrivalStatus] = {}
    for rule in rules:
        is_chosen = rule.region not in regions and _chooses(rule, entry)
        if is_chosen:
            progress = _progress(rule.region, entry.actor)
            regions[rule.region] = progress.status_of(
                entry.seq, rule_since_ms=rule.selects_since_ms
            )
    status = overall(regions.values())
    return None if status is None else Arrival(status, regions)


def _chooses(rule: Rule, entry: Entry) -> bool:
    """Return whether a rule sends a version: the log held it for the rule, and it matches."""
    written_at_ms = hlc.physical_ms(entry.hlc)
    is_seen = rule.reads_back_to(written_at_ms, settings.RS3GW_EVENT_RETENTION_SECONDS)
    return is_seen and rule.filter.accepts(facts_of_entry(entry))


def _progress(region: str, actor: int) -> Progress:
    own = _own.get().get(region, {})
    return own.get(actor) or _told.find(region, actor) or Progress()


# --- what is read here ---------------------------------------------------------------------------


def _read_rules() -> dict[str, list[Rule]]:
    found = BucketReplicationConfig.objects.filter(is_enabled=True).select_related("region")
    by_bucket: dict[str, list[Rule]] = {}
    for rule in by_rank(row.to_rule() for row in found):
        by_bucket.setdefault(rule.bucket, []).append(rule)
    return by_bucket


def _read_remote_writers() -> frozenset[int]:
    """Return the writers of other regions, those too that only other members have met."""
    found = set(AppliedActor.objects.filter(is_remote=True).values_list("actor", flat=True))
    for disk, settled in MemberFrontier.objects.values_list("actor", "settled"):
        found |= {int(actor) for actor in settled if int(actor) & ~SHARD_MASK != disk}
    return frozenset(found)


def read_own() -> dict[str, dict[int, Progress]]:
    """Return how far this node's own changes were sent, by region and writer."""
    # In this order: what is said of the lanes is never newer than the rules and the rows beside.
    rules_at = _rules_at()
    lanes = rows.fetch_all(_LANES, ())
    if not lanes:
        return {}
    aside, end = _aside()
    found: dict[str, dict[int, Progress]] = {}
    for region, actor, last_seq, next_seq in lanes:
        through = last_seq if next_seq is None else next_seq - 1
        waiting, failed = (
            tuple(ranges_of(aside.get((region, actor, is_failed), ())))
            for is_failed in (False, True)
        )
        found.setdefault(region, {})[actor] = Progress(
            through if end is None else min(through, end), waiting, failed, rules_at.get(region, 0)
        )
    return found


def _rules_at() -> dict[str, int]:
    found: dict[str, int] = {}
    named = BucketReplicationConfig.objects.filter(is_enabled=True)
    for region, since_ms in named.values_list("region__name", "selects_since_ms"):
        found[region] = max(since_ms, found.get(region, 0))
    return found


def _aside() -> tuple[dict[tuple[str, int, bool], list[int]], int | None]:
    """Return the changes beside the lanes to regions, and up to which number that is all."""
    given_up = Q(state=DeliveryState.SKIPPED) & ~Q(reason=drain.NOT_MEANT)
    open_states = Q(state__in=[DeliveryState.RETRY, DeliveryState.PARKED])
    found = (
        Delivery.objects.filter(open_states | given_up)
        .filter(lane__destination_kind=DestinationKind.REGION)
        .order_by("event__seq")
        .values_list("lane__destination", "event__actor", "event__seq", "state")
    )
    listed = list(found[: ASIDE_MAX + 1])
    numbers: dict[tuple[str, int, bool], list[int]] = {}
    for region, actor, seq, state in listed[:ASIDE_MAX]:
        numbers.setdefault((region, actor, state != DeliveryState.RETRY), []).append(seq)
    return numbers, listed[-1][2] - 1 if len(listed) > ASIDE_MAX else None


_rules = _Fresh(_read_rules, FRESH_SECONDS)
_remote_writers = _Fresh(_read_remote_writers, FRESH_SECONDS)
_own = _Fresh(read_own, OWN_FRESH_SECONDS)


# --- what others tell ----------------------------------------------------------------------------


class _ToldByOthers:
    """The last word of each disk: the newest in memory, an older one in its row."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._words: dict[int, Told] | None = None
        self._stored: dict[int, tuple[float, Told]] = {}
        self._version = 0

    def find(self, region: str, actor: int) -> Progress | None:
        """Return how far a writer's changes were sent to a region, None when nobody said."""
        word = self._known().get(actor & ~SHARD_MASK, {})
        return word.get(region, {}).get(actor)

    def word_of(self, disk: int) -> Told:
        """Return what the node with a disk said last of its own lanes."""
        return self._known().get(disk, {})

    def note(self, disk: int, word: Told) -> None:
        """Take in what the node with a disk says of its own lanes."""
        known = self._known()
        if known.get(disk) != word:
            _newest.update({disk: word})
            shared.renew(_newest_version)
        with self._lock:
            stored_at, stored = self._stored.get(disk, (float("-inf"), known.get(disk, {})))
            now = clock.monotonic()
            if stored == word or now - stored_at < STORE_INTERVAL_SECONDS:
                return
            self._stored[disk] = (now, word)
        ToldArrival.objects.update_or_create(
            disk=disk, defaults={"regions": told_to_json(word), "told_at": clock.utcnow()}
        )

    def _known(self) -> Mapping[int, Told]:
        words, version = self._words, _newest_version[0]
        if words is None or version != self._version:
            if words is None:
                words = {row.disk: told_from_json(row.regions) for row in ToldArrival.objects.all()}
            with self._lock:
                words = self._words = {**words, **_newest.copy()}
                self._version = version
        return words

    def forget(self) -> None:
        """Begin with the rows again."""
        with self._lock:
            self._words, self._stored = None, {}
            _newest.clear()


# Gossip reaches one web process, and clients ask any.
_newest: dict[int, Told] = shared.in_supervisor(__name__, {})
_newest_version = shared.numbers()
_told = _ToldByOthers()


def say() -> dict[str, object]:
    """Return what this node tells the others by gossip: how far its lanes to regions are."""
    return dict(told_to_json(read_own()))


def keep_own() -> None:
    """Keep what this node would say, because it is about to write under another id."""
    _told.note(identity.load().actor, read_own())


def hear(node_id: str, section: object) -> None:
    """Take in what a member says of its own lanes; of other disks it has nothing to say."""
    node = cluster_selectors.member(node_id)
    if node is None or not node.actor:
        return
    try:
        told = told_from_json(section)
    except (ValueError, TypeError, AttributeError) as error:
        logger.warning("%s says nothing readable of its lanes to regions: %s", node_id, error)
        return
    word = {
        region: {a: progress for a, progress in writers.items() if a & ~SHARD_MASK == node.actor}
        for region, writers in told.items()
    }
    reached = regions_reached(_told.word_of(node.actor), word)
    _told.note(node.actor, word)
    for region in reached:
        # It answers a member, so it may answer this node too, which last tried minutes ago.
        links.region_heard(region)


def forget() -> None:
    """Read everything anew; for tests."""
    for kept in (_rules, _remote_writers, _own, _told):
        kept.forget()

"""Gives each bucket of a mirror its rule, and releases the rules that no mirror needs any more.

The work is done in batches, by one node. It is safe for two nodes to do it at once: both give a new
rule the same name.
"""

import logging
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from django.conf import settings

from replication.core.rules import OnDeselect, Rule
from replication.log.status import rule_index
from replication.log.writes.register_writes import write_register
from replication.models import BucketReplicationConfig, ReplicationEventRecord, ReplicationRegion
from replication.regions.agreed import definitions, mirror_buckets, mirror_terms, receipts
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.copying import receipt_tally, small_buckets
from replication.regions.core.mirror_membership import Reason
from replication.regions.core.mirror_rule_checks import is_made_by_mirror, new_rule_name
from replication.regions.mirrors import core, mirror_states
from replication.regions.rules import rule_writes
from replication.regions.rules.rule_writes import MirrorMark
from rs3gw.common import cache, clock, database, hlc, process_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

logger = logging.getLogger(__name__)
AUTHOR = "mirror"
BATCH_SECONDS = 2.0
BATCH_SECONDS_MAX = 10.0
WORK_PER_PLANNING = 8
GROUP_BUCKETS = 50
RULES_PER_TRANSACTION = 10
RECENT_EVENTS_MAX = 20_000
RETRY_SECONDS = 30.0
CLEANUP_INTERVAL_SECONDS = 3600.0
# In case a process dies between its commit and the change of the cache's version.
KEEP_BUCKETS_SECONDS = 60.0
_BUCKET_COLUMNS = (
    "name",
    "owner",
    "region",
    "created_at",
    "incarnation",
    "writes_held_for",
    "mirror_reasons",
)
_ROWS = BucketReplicationConfig.objects.select_related("region")
_RECENT_WRITES = (
    "SELECT DISTINCT bucket FROM replication_replicationeventrecord "
    "WHERE id > (SELECT MAX(id) FROM replication_replicationeventrecord) - %s "
    "AND origin_region = %s"
)
Step = Callable[[], None]


@dataclass(frozen=True, slots=True)
class _LastPass:
    """When another pass is needed: if the inputs change, or at the monotonic time `due`."""

    inputs: object
    due: float


_last_pass: dict[str, _LastPass] = process_state.resettable({})
_served: dict[str, tuple[bytes, float, list[Bucket]]] = process_state.resettable({})


class RulesTo:
    """This region's rules to another region, by the buckets that they apply to."""

    def __init__(self, region: str) -> None:
        self._by_bucket: dict[str, list[Rule]] = defaultdict(list)
        self._feeders: dict[str, Rule] = {}
        rows = _ROWS.filter(region__name=region)
        self._shared = set(rows.filter(home__gt="").values_list("name", flat=True))
        disabled = [row.to_rule() for row in rows.filter(is_enabled=False)]
        rules = [*rule_index.rules_to_region(region).ranked, *disabled]
        for rule in sorted(rules, key=lambda one: (one.bucket, -one.priority, one.name)):
            self._by_bucket[rule.bucket].append(rule)
            if rule.target_bucket != rule.bucket:
                self._feeders[rule.target_bucket] = rule

    def of(self, bucket: Bucket) -> list[Rule]:
        return [r for r in self._by_bucket.get(bucket.name, ()) if r.owner in ("", bucket.owner)]

    def has_any(self, bucket_name: str) -> bool:
        """Return whether a name has rules, also those of earlier buckets."""
        return bucket_name in self._by_bucket

    def to_take_in(self, bucket: Bucket) -> Rule | None:
        return core.rule_to_adopt([r for r in self.of(bucket) if r.name not in self._shared])

    def marked(self) -> list[Rule]:
        return [rule for rules in self._by_bucket.values() for rule in rules if rule.is_mirror]

    def blocking_reason(self, bucket: Bucket) -> str:
        return core.blocking_reason(self.of(bucket), self._feeders.get(bucket.name))

    def copies_to_other_account(self, mirror: Mirror, bucket: Bucket) -> bool:
        """Return whether an earlier rule copies a bucket into another account's bucket there."""
        rules = self.of(bucket) if bucket.name in mirror.foreign else []
        return bool(rules) and not any(rule.is_mirror for rule in rules)


def served_buckets(*, is_fresh: bool = False) -> Sequence[Bucket]:
    """Return all buckets with a few columns. Threads share them until any bucket changes."""
    version, now, known = cache.version(), clock.monotonic(), _served.get("")
    if is_fresh or known is None or known[0] != version or now - known[1] > KEEP_BUCKETS_SECONDS:
        rows = Bucket.objects.filter(state__in=SERVED_STATES).only(*_BUCKET_COLUMNS)
        known = _served[""] = version, now, list(rows)
    return known[2]


def is_pass_due() -> bool:
    """Return whether buckets, rules or mirrors may have changed; this reads no buckets."""
    last = _last_pass.get("")
    return last is None or last.inputs != _pass_fingerprint() or clock.monotonic() >= last.due


def seconds_until_pass() -> float:
    """Return when another pass is due if nothing changes."""
    return min((last.due for last in _last_pass.values()), default=0.0) - clock.monotonic()


def _pass_fingerprint() -> object:
    # Each change of a bucket, a mirror or an ordinary rule empties the cache.
    return cache.version(), [
        (one, _sends_all_buckets(one)) for one in mirror_terms.active_mirrors()
    ]


def _sends_all_buckets(mirror: Mirror) -> bool:
    roles = mirror_terms.roles(mirror)
    return roles.relays or roles.sends_writes


def run_batch(seconds: float | None = None) -> bool:
    """Create, complete and release rules for a while; return whether more work is left."""
    inputs, wait_seconds = _pass_fingerprint(), float("inf")
    started = clock.monotonic()
    steps, has_lost_rules = _plan_rule_changes()
    if seconds is None:
        # Each batch plans anew, which must not take most of the time when buckets are many.
        planning_seconds = clock.monotonic() - started
        seconds = min(BATCH_SECONDS_MAX, max(BATCH_SECONDS, WORK_PER_PLANNING * planning_seconds))
    deadline = clock.monotonic() + seconds
    for step in steps:
        if clock.monotonic() > deadline:
            return True
        try:
            step()
        except Rs3gwError as error:
            logger.warning("a rule of a mirror was not saved: %s", error.message)
            wait_seconds = RETRY_SECONDS
    if has_lost_rules:
        wait_seconds = min(wait_seconds, CLEANUP_INTERVAL_SECONDS)
    _last_pass[""] = _LastPass(inputs, clock.monotonic() + wait_seconds)
    return False


def _plan_rule_changes() -> tuple[list[Step], bool]:
    """Return the steps that are due, and whether rules of deleted buckets are kept for now."""
    mirrors = {mirror.region: mirror for mirror in mirror_terms.active_mirrors()}
    steps: list[Step] = [partial(_delete_or_detach_rule, rule) for rule in rules_of_ended_mirrors()]
    if not mirrors:
        return steps, False
    # New and busy buckets first, so that they do not wait for thousands of others.
    written = _recently_written_buckets()
    ordered = sorted(
        served_buckets(), key=lambda one: (one.name in written, one.created_at), reverse=True
    )
    buckets = {bucket.name: bucket for bucket in ordered}
    names = set(BucketReplicationConfig.objects.values_list("name", flat=True))
    has_lost_rules = False
    for mirror in mirrors.values():
        rules = RulesTo(mirror.region)
        steps += _steps_for_buckets(mirror, ordered, rules, names)
        for rule in rules.marked():
            if _is_rule_obsolete(mirror, rule, buckets, rules):
                steps.append(partial(_delete_or_detach_rule, rule))
            elif rule.bucket not in buckets or rule not in rules.of(buckets[rule.bucket]):
                has_lost_rules = True
    return steps, has_lost_rules


def rules_of_ended_mirrors() -> list[Rule]:
    """Return the rules that still belong to a mirror, although that mirror needs them no more."""
    regions = ReplicationRegion.objects.values_list("name", flat=True)
    ended = [name for name in regions if not mirror_states.needs_rules(name)]
    return [row.to_rule() for row in _ROWS.filter(is_mirror=True, region__name__in=ended)]


def _recently_written_buckets() -> set[str]:
    """Return the buckets of the newest changes that clients made in this region."""
    rows = database.fetch_all(_RECENT_WRITES, (RECENT_EVENTS_MAX, settings.RS3GW_REGION))
    return {name for (name,) in rows}


def _steps_for_buckets(
    mirror: Mirror, buckets: Sequence[Bucket], rules: RulesTo, names: set[str]
) -> Iterator[Step]:
    sends_all, forwards = _sends_all_buckets(mirror), mirror_terms.roles(mirror).relays
    group = list[Bucket]()
    for bucket in buckets:
        is_sent = (
            sends_all or mirror_buckets.stored_reason(mirror, bucket) is Reason.MADE_AT_PARTNER
        )
        if not is_sent or not mirror_terms.includes_bucket(mirror, bucket):
            continue
        if rules.blocking_reason(bucket) or rules.copies_to_other_account(mirror, bucket):
            continue
        if rule := rules.to_take_in(bucket):
            since_hlc = rule.since_hlc and min(rule.since_hlc, _oldest_write_hlc(mirror, bucket))
            if since_hlc != rule.since_hlc or not core.is_full_copy(rule, forwards=forwards):
                wanted = core.widen_to_full_copy(rule, forwards=forwards)
                yield partial(_save_rule, replace(wanted, since_hlc=since_hlc))
        elif rules.has_any(bucket.name):
            yield partial(_save_rule, _new_rule(mirror, bucket, names))
        else:
            group.append(bucket)
        if len(group) == GROUP_BUCKETS:
            yield partial(_add_first_rules, mirror, group, names)
            group = []
    if group:
        yield partial(_add_first_rules, mirror, group, names)


def _new_rule(mirror: Mirror, bucket: Bucket, names: set[str]) -> Rule:
    rule = Rule(
        name=new_rule_name(bucket.name, mirror.region, names),
        bucket=bucket.name,
        owner=bucket.owner,
        region=mirror.region,
        since_hlc=_oldest_write_hlc(mirror, bucket),
    )
    return core.widen_to_full_copy(rule, forwards=mirror_terms.roles(mirror).relays)


def _add_first_rules(mirror: Mirror, planned: Sequence[Bucket], names: set[str]) -> None:
    """Give their rules to buckets that have none; the small ones are copied here, without jobs."""
    if mirror_terms.active_mirror_with(mirror.region) != mirror:
        # Its new terms make another pass due.
        return
    served = Bucket.objects.filter(pk__in=[one.pk for one in planned], state__in=SERVED_STATES)
    current = served.in_bulk()
    buckets = [current[one.pk] for one in planned if one.pk in current]
    rules = {bucket.name: _new_rule(mirror, bucket, names) for bucket in buckets}
    pairs = [(bucket, rules[bucket.name]) for bucket in buckets]
    receiver = receipts.receiver_id(mirror.region)
    digests = small_buckets.copy_before_rules(mirror.region, pairs)
    copied = [rule for name, rule in rules.items() if name in digests]
    region, added = ReplicationRegion.objects.get(name=mirror.region), set[str]()
    try:
        for start in range(0, len(copied), RULES_PER_TRANSACTION):
            # A bucket may have left the mirror while the buckets were copied.
            some = list(filter(_is_covered, copied[start : start + RULES_PER_TRANSACTION]))
            saved = rule_writes.add_rules_of_copied_buckets(some, region, author=AUTHOR)
            added.update(rule.bucket for rule in saved)
    finally:
        changed = small_buckets.changed_since([b for b in buckets if b.name in added], digests)
        for name in changed:
            rule_writes.start_backfill(None, rules[name], AUTHOR)
    # The region may not have been asked about its own buckets; `recounts` does that.
    counted = [b for b in buckets if b.name in added - changed and b.region != mirror.region]
    receipt_tally.record_equal(mirror.region, receiver, counted)
    for name, rule in rules.items():
        if name not in digests:
            _save_rule(rule)


def _oldest_write_hlc(mirror: Mirror, bucket: Bucket) -> int:
    """Return from when on a bucket's writes are sent; 0 for all."""
    since_ms = mirror_terms.counts_since_ms(mirror, bucket)
    is_older = bucket.created_at < clock.from_ms(since_ms)
    # Deletes in a copy from before the mirror, such as by lifecycle, must not reach the originals.
    return hlc.pack(since_ms) if is_older and not mirror_terms.roles(mirror).has_originals else 0


def _is_rule_obsolete(
    mirror: Mirror, rule: Rule, buckets: Mapping[str, Bucket], rules: RulesTo
) -> bool:
    bucket = buckets.get(rule.bucket)
    if not mirror.covers(rule.bucket):
        return True
    if bucket is None or rule not in rules.of(bucket):
        return _has_sent_last_changes(rule)
    return not mirror_terms.includes_bucket(mirror, bucket) or rule is not rules.to_take_in(bucket)


def _has_sent_last_changes(rule: Rule) -> bool:
    """Return whether the changes of a rule's deleted bucket have left the log."""
    kept_from_ms = clock.now_ms() - int(settings.RS3GW_EVENT_RETENTION_SECONDS * 1000)
    generations = Bucket.objects.filter(name=rule.bucket, delete_hlc__isnull=False)
    if generations.filter(delete_hlc__gte=hlc.pack(max(0, kept_from_ms))).exists():
        return False
    incarnations = [str(one) for one in generations.values_list("incarnation", flat=True)]
    events = ReplicationEventRecord.objects.filter(bucket=rule.bucket)
    return not events.filter(bucket_incarnation__in=incarnations).exists()


def _is_covered(rule: Rule) -> bool:
    """Return whether a mirror with the rule's region covers the rule's bucket now."""
    mirror = mirror_terms.active_mirror_with(rule.region)
    return mirror is not None and mirror.covers(rule.bucket)


def _save_rule(rule: Rule) -> None:
    # The mirror may have ended since this step was planned.
    if rule.is_mirror and not _is_covered(rule):
        return
    rule_writes.save_rule(
        name=rule.name,
        bucket=rule.bucket,
        region=ReplicationRegion.objects.get(name=rule.region),
        left=OnDeselect.KEEP,
        sends_offer=False,
        mark=MirrorMark(rule.is_mirror, rule.since_hlc),
        author=AUTHOR,
        **rule.options(),
    )


def release_rules(region: str, bucket: str) -> None:
    """Release the rules of a bucket that the mirror no longer covers."""
    for row in _ROWS.filter(region__name=region, bucket=bucket, is_mirror=True):
        _delete_or_detach_rule(row.to_rule())


def _delete_or_detach_rule(rule: Rule) -> None:
    """Delete a rule that a mirror made; make one that it took in an ordinary rule again."""
    if is_made_by_mirror(rule):
        write_register(definitions.RULES, rule.name, None, author=AUTHOR)
    else:
        _save_rule(replace(rule, is_mirror=False))

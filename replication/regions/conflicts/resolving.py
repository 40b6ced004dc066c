"""A bucket's conflict strategy, and an operator's decisions about single conflicts.

A decision is an ordinary write that has seen all values of the conflict. So it also holds on nodes
that were cut off when it was made.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from django.db.models import QuerySet

from cluster import selectors as cluster_selectors
from cluster.rpc import call_many
from replication.log import readable_versions
from replication.log.errors import ControlError, StaleEdit
from replication.log.sending import link_breakers
from replication.log.writes import bucket_consistency, write_modes
from replication.log.writes.bucket_writes import delete_bucket_setting, put_bucket_setting
from replication.log.writes.object_writes import copy_object, write_conflict_winner
from replication.log.writes.quorum_reads import local_versions
from replication.regions.conflicts import dismissals
from replication.regions.conflicts.core import (
    Line,
    collapse_unchanged,
    diff_lines,
    key_for_losing_value,
    parent_prefixes,
    preference_selecting,
)
from replication.regions.region_endpoints import STRATEGY, StrategyQuery
from rs3gw.bodies import body_reads
from rs3gw.common import clock, hlc, identity
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage import conflict_strategies, conflicts, selectors
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.conflict_preferences import parse_rule, preferred_index
from rs3gw.storage.core.conflict_winner import Strategy, make_strategy, parse_strategy
from rs3gw.storage.core.key_order import successor
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket, ConflictRecord, ConflictState, ConflictValue

SETTING = "conflict_resolution"
BULK_CONFLICTS_MAX = 1000
BULK_SECONDS_MAX = 20.0
TEXT_BYTES_MAX = 64 * 1024
LINES_MAX = 500
COUNTED_MAX = 10_000
NAMES_MAX = 20


def get_strategy(bucket: Bucket) -> Strategy:
    """Return a bucket's strategy; raises `BadStrategy` or `BadRule` for one of a later release."""
    return parse_strategy(bucket.resolution)


def check_strategy(kind: str, resolver: str = "", version: str = "") -> Strategy:
    """Return the strategy that a form or a request asks for, if this node can follow it.

    Raises:
        BadStrategy, BadRule: There is no such strategy, or the rule cannot be read.
        UnknownResolver: This node has no such function, or refuses it.
    """
    return conflict_strategies.validate_strategy(make_strategy(kind, resolver, version))


def save_strategy(
    *, bucket: Bucket, kind: str, resolver: str = "", version: str = "", author: str = ""
) -> Strategy:
    """Set a bucket's conflict strategy on every node, and in the regions that it is copied to.

    Args:
        kind: A value of `ConflictResolution`.
        resolver: For `custom`: a rule, or the dotted path of a registered function.
        version: Version of that function; "" for the one that this node has.

    Raises:
        BadStrategy, BadRule, UnknownResolver: As in `check_strategy`.
        WriteRefused, WriteIndeterminate: As in `create_bucket`.
    """
    wanted = check_strategy(kind, resolver, version)
    text = wanted.to_text()
    if text:
        put_bucket_setting(bucket=bucket, name=SETTING, value=text, author=author)
    elif bucket.resolution:
        delete_bucket_setting(bucket=bucket, name=SETTING, author=author)
    return wanted


@dataclass(frozen=True, slots=True, kw_only=True)
class Rollout:
    """The nodes that apply a bucket's strategy to all conflicts, and those that do not yet."""

    done: tuple[str, ...]
    waiting: tuple[str, ...]

    def __str__(self) -> str:
        total = len(self.done) + len(self.waiting)
        text = f"in effect on {len(self.done)} of {total} nodes"
        return f"{text}; not yet on {', '.join(self.waiting)}" if self.waiting else text


def fetch_strategy_rollout(bucket: Bucket) -> Rollout:
    """Query the region's members for the conflict strategy that they apply to a bucket."""
    members = cluster_selectors.registered_peers()
    query = StrategyQuery(bucket=str(bucket.incarnation))
    strategies = call_many(link_breakers.usable_members(members), STRATEGY, query).answers
    strategies[identity.load().node_id] = bucket.resolution_in_force
    names = sorted({node.node_id for node in members} | strategies.keys())
    done = tuple(name for name in names if strategies.get(name) == bucket.resolution)
    return Rollout(done=done, waiting=tuple(name for name in names if name not in done))


def find_conflict_value(record: ConflictRecord, name: str) -> ConflictValue:
    """Return a write of a conflict by its name, `actor.seq`, or raise `ControlError`."""
    values = {str(value): value for value in record.values.all()}
    if name not in values:
        raise ControlError(f"This conflict has no write {name[:80]!r}; it has {', '.join(values)}.")
    return values[name]


def winning_write(record: ConflictRecord) -> str:
    """Return the name of the write that readers see, or saw before a decision."""
    return f"{record.winner_actor}.{record.winner_seq}"


def kept_write(record: ConflictRecord) -> str:
    """Return the name of the write that readers see after a person's decision; "" for none.

    A decision writes the chosen value anew, so the value is recognised by its content.
    """
    if record.is_standing or not record.settled_by:
        return ""
    now = selectors.find_version(record.bucket, record.key)
    entries = {str(value): conflicts.read_entry(value) for value in record.values.all()}
    alike = {n: e for n, e in entries.items() if e is not None and _content(e) == _content(now)}

    def likeness(name: str) -> tuple[bool, bool, bool]:
        theirs, ours = alike[name].headers, (now or alike[name]).headers
        return theirs == ours, theirs.tags == ours.tags, name == winning_write(record)

    return max(alike, key=likeness, default="")


def _content(entry: Entry | None) -> tuple[object, ...]:
    """Return what only a new write changes of an object; () for a delete."""
    if entry is None or entry.is_delete():
        return ()
    return entry.etag, entry.size_bytes, entry.headers.content_type, entry.headers.metadata


def choose_conflict_value(record: ConflictRecord, wanted: str) -> ConflictValue:
    """Return the write of a conflict that a name or a rule such as `largest` means.

    Raises:
        BadRule: It is neither.
        ControlError: A write never arrived on this node, so a rule cannot compare them.
    """
    values = list(record.values.select_related("record"))
    for value in values:
        if str(value) == wanted:
            return value
    candidates = [conflict_strategies.to_candidate(read_value(value)) for value in values]
    return values[preferred_index(parse_rule(wanted), candidates)]


def read_value(value: ConflictValue) -> Entry:
    """Return a write of a conflict as an entry; raises `ControlError` if it never arrived."""
    entry = conflicts.read_entry(value)
    if entry is None:
        raise ControlError("This write never arrived on this node. Ask another node for it.")
    return entry


def describe_value(record: ConflictRecord, value: ConflictValue) -> dict[str, Any]:
    """Describe a write of a conflict for the admin and the REST API."""
    entry = conflicts.read_entry(value)
    headers = None if entry is None else entry.headers
    return {
        "write": str(value),
        "is_shown": str(value) == winning_write(record),
        "is_here": entry is not None,
        "is_delete": entry is not None and entry.is_delete(),
        "written_at": clock.from_ms(hlc.physical_ms(value.hlc)),
        "node": "" if entry is None else entry.origin_node,
        "region": "" if entry is None else entry.origin_region,
        "version_id": "" if entry is None else entry.version_id,
        "size_bytes": 0 if entry is None else entry.size_bytes,
        "etag": "" if entry is None else entry.etag,
        "content_type": "" if headers is None else headers.content_type,
        "metadata": {} if headers is None else dict(headers.metadata),
        "tags": {} if headers is None else dict(headers.tags),
    }


def resolve_with_value(
    *, record: ConflictRecord, value: ConflictValue, others_to: str = "", author: str
) -> Entry:
    """Write one of the values of a conflict to its key, which resolves an open conflict.

    Args:
        others_to: A free key that gets the other value; further values get numbered keys.

    Raises:
        StaleEdit: Someone else settled the conflict meanwhile; nothing was written.
        ControlError: The write never arrived here, or the other key is in use.
        BodyMissing, BodyLost: No reachable node has its bytes.
        WriteRefused, WriteIndeterminate: As in `put_object`.
    """
    bucket = record.bucket
    write_modes.preflight(bucket_consistency.write_mode(bucket))
    entry = read_value(value)
    readable_versions.probe_bytes(entry)
    if not record.is_standing or str(value) != winning_write(record):
        readable_versions.require_key(entry)
    if others_to:
        others = [read_value(other) for other in record.values.exclude(pk=value.pk)]
        for number, other in enumerate((one for one in others if not one.is_delete()), 1):
            _copy_value(other, bucket, others_to if number == 1 else f"{others_to}.{number}")

    def check(_: Bucket) -> None:
        unchanged = ConflictRecord.objects.filter(pk=record.pk, is_standing=record.is_standing)
        if not unchanged.exists():
            raise StaleEdit

    source = _strip_source_headers(entry)
    written = write_conflict_winner(bucket=bucket, source=source, author=author, check=check)
    if not record.is_standing:
        dismissals.dismiss(record, author=author)
    return written


def keep_shown(record: ConflictRecord, *, author: str) -> None:
    """Decide a conflict for what readers see now; raises as `resolve_with_value` does."""
    if record.is_standing:
        value = find_conflict_value(record, winning_write(record))
        resolve_with_value(record=record, value=value, author=author)
    else:
        dismissals.dismiss(record, author=author)


def has_expiry(record: ConflictRecord) -> bool:
    entries = filter(None, map(conflicts.read_entry, record.values.all()))
    return any(map(write_causes.is_expiry, entries))


def _copy_value(entry: Entry, bucket: Bucket, key: str) -> None:
    """Write a value of a conflict under another key, which must be free."""
    if not 0 < len(key.encode()) <= 1024:
        raise ControlError("A key has 1 to 1024 bytes.")

    def must_be_free(current: Entry | None) -> None:
        if current is not None:
            raise ControlError(f"{bucket.name}/{key} already exists. Give another key.")

    must_be_free(selectors.find_entry(bucket, key))
    readable_versions.probe_bytes(entry)
    source = _strip_source_headers(entry)
    copy_object(
        bucket=bucket, key=key, source=source, headers=source.headers, condition=must_be_free
    )


def _strip_source_headers(entry: Entry) -> Entry:
    """Return an entry without the headers that describe the original of a transformed copy."""
    return replace(entry, headers=replace(entry.headers, source={}))


@dataclass(frozen=True, slots=True, kw_only=True)
class BulkResolution:
    """The result of a bulk resolution; `failed` has the key and reason of each failure."""

    done: int
    failed: tuple[tuple[str, str], ...]
    has_more: bool


def unresolved_conflicts(
    bucket: Bucket, prefix: str, *, includes_decided: bool
) -> QuerySet[ConflictRecord]:
    """Return a bucket's unresolved conflicts below a prefix, the oldest first.

    `includes_decided` adds conflicts that a strategy has decided and no write has ended.
    """
    records = ConflictRecord.objects.filter(bucket=bucket, is_standing=True, key__gte=prefix)
    if (end := successor(prefix)) is not None:
        records = records.filter(key__lt=end)
    if not includes_decided:
        records = records.filter(state=ConflictState.OPEN)
    return records.order_by("pk").select_related("bucket")


def resolve_conflicts(  # noqa: PLR0913  (the fields of the request)
    *,
    bucket: Bucket,
    prefix: str = "",
    rule: str = "newest",
    limit: int = 100,
    includes_decided: bool = False,
    keeps_others: bool = False,
    author: str,
) -> BulkResolution:
    """Resolve up to `limit` conflicts below a prefix by a rule such as `largest`, oldest first.

    With `keeps_others`, the losing values are kept under other keys.

    Raises:
        BadRule: The rule cannot be read.
        ControlError: The limit is not between 1 and `BULK_CONFLICTS_MAX`.
    """
    if not 1 <= limit <= BULK_CONFLICTS_MAX:
        raise ControlError(f"Decide 1 to {BULK_CONFLICTS_MAX} conflicts at once.")
    parse_rule(rule)
    records = list(
        unresolved_conflicts(bucket, prefix, includes_decided=includes_decided)[: limit + 1]
    )
    failed: list[tuple[str, str]] = []
    done = 0
    deadline = clock.monotonic() + BULK_SECONDS_MAX
    for record in records[:limit]:
        if clock.monotonic() > deadline:
            break
        try:
            value = choose_conflict_value(record, rule)
            others_to = key_for_losing_value(record.key, "other") if keeps_others else ""
            resolve_with_value(record=record, value=value, others_to=others_to, author=author)
            done += 1
        except Rs3gwError as error:
            failed.append((record.key, error.message))
    has_more = len(records) > done + len(failed)
    return BulkResolution(done=done, failed=tuple(failed), has_more=has_more)


@dataclass(frozen=True, slots=True)
class TextDiff:
    """The first `LINES_MAX` lines of a diff, or the `problem` that prevents one."""

    lines: Sequence[Line] = ()
    problem: str = ""
    is_cut: bool = False


def compare_texts(old: ConflictValue, new: ConflictValue) -> TextDiff:
    """Return how two writes of a conflict differ, when both are small texts."""
    try:
        texts = [_read_text_lines(read_value(value)) for value in (old, new)]
    except Rs3gwError as error:
        return TextDiff(problem=error.message)
    lines = collapse_unchanged(diff_lines(*texts))
    if not any(line.kind in ("old", "new") for line in lines):
        return TextDiff(problem="Both versions contain the same text.")
    return TextDiff(lines=lines[:LINES_MAX], is_cut=len(lines) > LINES_MAX)


def _read_text_lines(entry: Entry) -> list[str]:
    """Return the lines of a small text; raises `Rs3gwError` for other or unreadable objects."""
    if entry.is_delete():
        return []
    if entry.size_bytes > TEXT_BYTES_MAX:
        limit = f"{TEXT_BYTES_MAX // 1024} KiB"
        raise ControlError(f"Only texts up to {limit} are compared. Download both instead.")
    try:
        text = b"".join(body_reads.open_body(entry)).decode()
    except UnicodeDecodeError:
        text = "\0"
    if "\0" in text:
        raise ControlError("These objects are not text. Download both to compare them.")
    return text.splitlines()


def count_conflicts_by_prefix(record: ConflictRecord) -> dict[str, int]:
    """Count the other conflicts in each folder above a conflict, up to `COUNTED_MAX`.

    The nearest folder comes first. A folder that adds no conflict is left out.
    """
    counts: dict[str, int] = {}
    for prefix in parent_prefixes(record.key):
        others = unresolved_conflicts(record.bucket, prefix, includes_decided=True).exclude(
            pk=record.pk
        )
        count = others[:COUNTED_MAX].count()
        if count > max(counts.values(), default=0):
            counts[prefix] = count
    return counts


def preference_for_choice(record: ConflictRecord, write: str) -> str:
    """Return a rule that repeats this choice for other conflicts, or raise `ControlError`."""
    chosen = find_conflict_value(record, write)
    values = list(record.values.select_related("record"))
    candidates = [conflict_strategies.to_candidate(read_value(value)) for value in values]
    rule = preference_selecting(values.index(chosen), candidates)
    if not rule:
        raise ControlError(
            "No rule can repeat this choice for other conflicts. Decide them one by one."
        )
    return rule


def unused_key(bucket: Bucket, key: str, label: str) -> str:
    """Return an unused key that resembles the given one, or raise `ControlError`."""
    for number in range(1, NAMES_MAX + 1):
        candidate = key_for_losing_value(key, label, number)
        if selectors.find_entry(bucket, candidate) is None:
            return candidate
    raise ControlError(
        f"Too many losing versions of {key[:80]} are kept under other keys. Delete some."
    )


def undo_decision(*, record: ConflictRecord, author: str) -> Entry:
    """Restore the version that was visible before an operator decided a conflict.

    What the decision kept under another key stays there.

    Raises:
        StaleEdit: Somebody wrote the key since.
        Rs3gwError: As in `resolve_with_value`.
    """
    if not can_undo(record):
        raise StaleEdit
    return resolve_with_value(
        record=record, value=find_conflict_value(record, winning_write(record)), author=author
    )


def can_undo(record: ConflictRecord) -> bool:
    """Return whether the key still holds the version that an operator chose."""
    if record.state != ConflictState.RESOLVED or not record.winner_actor:
        return False
    latest = next((e for e in local_versions(record.bucket, record.key) if e.is_latest), None)
    return latest is not None and [latest.hlc, latest.actor, latest.seq] == record.settled_order

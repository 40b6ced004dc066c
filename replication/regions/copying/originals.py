"""Reads the local versions that a remote copy should have, page by page, as events."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from django.conf import settings

from replication.core.digest import Item
from replication.core.events import EventKind, ReplicationEvent
from replication.core.rules import Rule, choose, decided_hlc
from replication.log import entries
from replication.log.outbox import LogEntry
from replication.log.senders import Original, Parcel
from replication.models import AppliedActor, Register
from replication.regions.core.copies import ATTRIBUTE, change_detail
from replication.regions.core.rewriting import brought_back, new_key
from rs3gw.common import database, hlc, identity, request_ids
from rs3gw.storage import clock_shards, rows
from rs3gw.storage.core.attributes import TAGGING, Attribute
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.placing import HERE
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.models import Bucket

Dot = tuple[int, int]
DOTS_AT_ONCE = 400
_PAGE = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    "WHERE bucket_id = %s AND key > %s {upper} ORDER BY bucket_id, key, version_id LIMIT %s"
)
_KEY = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608
    "WHERE bucket_id = %s AND key = %s ORDER BY version_id"
)
_CHANGES = (
    "SELECT a.actor, a.seq, a.name, a.value, a.set_actor, a.set_seq, a.set_hlc "
    "FROM storage_objectversion v "
    "JOIN storage_versionattribute a ON a.actor = v.actor AND a.seq = v.seq "
    "WHERE v.bucket_id = %s AND v.key > %s AND v.key <= %s AND a.name <> 'tier'"
)


@dataclass(frozen=True, slots=True)
class Page:
    """All versions of a range of consecutive keys.

    Attributes:
        until: The last of the keys; "" when there are no more.
        changes: Changes of these versions since they were written, such as new tags, by their dots.
    """

    entries: Sequence[Entry]
    until: str
    changes: Mapping[Dot, Sequence[Attribute]]


def read_page(bucket_id: int, after: str, rows_max: int, *, until: str = "") -> Page:
    """Return all versions of the keys in (`after`, `until`], about `rows_max` in total."""
    statement = _PAGE.format(upper="AND key <= %s" if until else "")
    bounds = (after, until) if until else (after,)
    found = [
        rows.to_entry(row) for row in database.fetch_all(statement, (bucket_id, *bounds, rows_max))
    ]
    last = ""
    if len(found) == rows_max:
        whole = [entry for entry in found if entry.key != found[-1].key]
        if not whole:
            key = found[-1].key
            whole = [rows.to_entry(row) for row in database.fetch_all(_KEY, (bucket_id, key))]
        found, last = whole, whole[-1].key
    changes = _changes(bucket_id, after, found[-1].key) if found else {}
    return Page(found, last, changes)


def _changes(bucket_id: int, after: str, until: str) -> dict[Dot, list[Attribute]]:
    found: dict[Dot, list[Attribute]] = {}
    for actor, seq, name, value, *stamp in database.fetch_all(_CHANGES, (bucket_id, after, until)):
        attribute = Attribute(str(name), _object(value), Stamp(*stamp))
        found.setdefault((actor, seq), []).append(attribute)
    return found


def _object(value: Any) -> dict[str, Any]:
    return dict(json.loads(value) if isinstance(value, str) else value)


def held_dots(dots: Sequence[Dot]) -> set[Dot]:
    """Return which of these versions are here, without copies that were taken away."""
    found: set[Dot] = set()
    wanted = sorted(set(dots))
    for start in range(0, len(wanted), DOTS_AT_ONCE):
        some = wanted[start : start + DOTS_AT_ONCE]
        marks = ", ".join(["(%s, %s)"] * len(some))
        statement = (
            "SELECT actor, seq FROM storage_objectversion "  # noqa: S608
            f"WHERE (actor, seq) IN (SELECT * FROM (VALUES {marks}) AS dots) "
            f'AND "placing" %% 2 = {HERE}'
        )
        rows_found = database.fetch_all(statement, [number for dot in some for number in dot])
        found |= {(int(actor), int(seq)) for actor, seq in rows_found}
    return found


def entry_item(entry: Entry) -> Item:
    kind = "marker" if entry.is_delete_marker else "tombstone" if entry.is_tombstone else "live"
    return Item(entry.key, entry.version_id, entry.actor, entry.seq, kind)


def change_item(entry: Entry, change: Attribute) -> Item:
    detail = detail_of(change)
    return Item(entry.key, entry.version_id, entry.actor, entry.seq, ATTRIBUTE, detail)


def detail_of(change: Attribute) -> str:
    return change_detail(change.name, (change.stamp.hlc, change.stamp.actor, change.stamp.seq))


def remote_writers() -> dict[int, str]:
    """Return the writers of other regions that this node has heard of, with their regions."""
    found = AppliedActor.objects.filter(is_remote=True)
    return dict(found.values_list("actor", "region"))


@dataclass(frozen=True, slots=True, kw_only=True)
class Aim:
    """Selects the objects of a bucket that rules send to one region.

    Attributes:
        ranked: Its enabled rules that lead to the region, as `by_rank` has them.
        only_rule: Only what this rule decides about; "" for all of them.
        remote: Writers of other regions, with their regions.
    """

    bucket: Bucket
    ranked: Sequence[Rule]
    only_rule: str = ""
    remote: Mapping[int, str] = field(default_factory=dict)

    @property
    def has_same_keys(self) -> bool:
        """Whether every object has the same key in the copy."""
        return all(step["kind"] != "prefix" for rule in self.ranked for step in rule.transforms)

    def region_of(self, actor: int) -> str:
        """Return the region of a writer; "" when it is a remote one that is not known."""
        return self.remote.get(actor, settings.RS3GW_REGION)

    def parcel(self, event: ReplicationEvent) -> Parcel | None:
        """Return an event ready to be sent, or None if no rule selects it now."""
        rule = choose(self.ranked, event, own_region=settings.RS3GW_REGION)
        if rule is None or rule.is_paused or self.only_rule not in {"", rule.name}:
            return None
        shard = clock_shards.shard_of(event.bucket, event.key)
        # The event is in no log, so its position is 0.
        return Parcel(LogEntry(0, shard, 0, entries.as_copy(event)), rule)


def of_page(aim: Aim, page: Page, through_hlc: int) -> list[Original]:
    """Return the selected events of a page, each entry before its attribute changes."""
    return [
        original
        for entry in page.entries
        if entry.hlc <= through_hlc
        for original in _of_entry(aim, page, entry)
        if original.parcel.event.hlc <= through_hlc
    ]


def _of_entry(aim: Aim, page: Page, entry: Entry) -> Iterator[Original]:
    region = aim.region_of(entry.actor)
    changes = page.changes.get((entry.actor, entry.seq), ())
    event = entries.entry_event(entry, aim.bucket, origin_region=region)
    if not entry.is_tombstone:
        event = brought_back(event, decided_hlc(aim.ranked, tagged_hlc(changes)))
    yield from _original(aim, entry_item(entry), event)
    for change in changes:
        event = entries.attribute_event(
            entry,
            aim.bucket,
            change,
            origin_node=identity.load().node_id,
            origin_region=aim.region_of(change.stamp.actor),
            is_replica=entry.actor in aim.remote,
        )
        yield from _original(aim, change_item(entry, change), event)


def tagged_hlc(changes: Iterable[Attribute]) -> int:
    """Return when the tags of a version were last changed; 0 when they never were."""
    return max((change.stamp.hlc for change in changes if change.name == TAGGING), default=0)


def _original(aim: Aim, item: Item, event: ReplicationEvent) -> Iterator[Original]:
    parcel = aim.parcel(event) if event.origin_region else None
    if parcel is not None and parcel.rule is not None:
        yield Original(replace(item, key=new_key(item.key, parcel.rule)), parcel)


def settings_of(aim: Aim) -> list[Parcel]:
    """Return the creation of a bucket and its settings, such as versioning, with their own dots."""
    found = Register.objects.filter(scope=f"bucket:{aim.bucket.incarnation}")
    events = [_setting_event(aim, row) for row in found if aim.region_of(row.actor)]
    if aim.bucket.create_seq and aim.region_of(aim.bucket.create_actor):
        events.insert(0, _create_event(aim))
    parcels = [aim.parcel(event) for event in events]
    return [parcel for parcel in parcels if parcel is not None]


def _create_event(aim: Aim) -> ReplicationEvent:
    bucket = aim.bucket
    return ReplicationEvent(
        event_id=request_ids.new_event_id(),
        actor=bucket.create_actor,
        seq=bucket.create_seq,
        hlc=bucket.create_hlc,
        kind=EventKind.CREATE_BUCKET,
        origin_node=identity.load().node_id,
        origin_region=aim.region_of(bucket.create_actor),
        bucket=bucket.name,
        bucket_incarnation=str(bucket.incarnation),
        payload={"owner": bucket.owner, "region": bucket.region},
        created_at_ms=hlc.physical_ms(bucket.create_hlc),
    )


def _setting_event(aim: Aim, row: Register) -> ReplicationEvent:
    payload: dict[str, object] = {"name": row.name, "author": row.author}
    if row.value is not None:
        payload["text"] = row.value["text"]
    return ReplicationEvent(
        event_id=request_ids.new_event_id(),
        actor=row.actor,
        seq=row.seq,
        hlc=row.hlc,
        kind=EventKind.DELETE_BUCKET_SETTING if row.is_deleted else EventKind.PUT_BUCKET_SETTING,
        origin_node=identity.load().node_id,
        origin_region=aim.region_of(row.actor),
        bucket=aim.bucket.name,
        bucket_incarnation=str(aim.bucket.incarnation),
        payload=payload,
        created_at_ms=hlc.physical_ms(row.hlc),
    )

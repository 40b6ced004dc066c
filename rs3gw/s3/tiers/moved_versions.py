"""Marks: the attribute of a version that says where it was moved.

Marks reach the other nodes as tags do, but never another region.
"""

import json
from collections.abc import Iterator
from typing import NamedTuple

from django.conf import settings
from django.db.models import Exists, OuterRef

from replication.log import event_log
from replication.log.entry_conversion import attribute_event
from replication.log.sending.worker_wakeup import notifier
from replication.log.writes import write_modes
from replication.models import StorageClass
from rs3gw.bodies.tiered_bodies import tier_mark
from rs3gw.common import clock, database, hlc, identity
from rs3gw.notifications import capture
from rs3gw.s3.tiers.core.copies import Copy
from rs3gw.storage import clock_shards, commit, rows, version_attributes
from rs3gw.storage.core import pieces
from rs3gw.storage.core.attribute_merging import TIER, Attribute, TierMark
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import Dot
from rs3gw.storage.models import Bucket, ObjectState, ObjectVersion, VersionAttribute

PAGE_ROWS = 200
_MARK_OF_LIVE = (
    "SELECT a.value FROM storage_versionattribute a JOIN storage_objectversion v "
    "ON v.actor = a.actor AND v.seq = a.seq "
    "WHERE a.actor = %s AND a.seq = %s AND a.name = 'tier' AND v.state = 'live'"
)
_WITH_FILES = (
    "SELECT body FROM (SELECT COALESCE(p.sha256, v.sha256) AS body FROM storage_objectversion v "  # noqa: S608
    "LEFT JOIN storage_partreference p ON p.version_id = v.id "
    "WHERE v.actor = %s AND v.seq = %s) own WHERE body <> '' AND EXISTS "
    f"(SELECT 1 FROM storage_bodylocation WHERE {pieces.sql_is_file_of('body')})"
)
_LIVE = ObjectVersion.objects.filter(state=ObjectState.LIVE)
_ITS_VERSION = _LIVE.filter(actor=OuterRef("actor"), seq=OuterRef("seq"))
_MARKS = VersionAttribute.objects.filter(Exists(_ITS_VERSION), name=TIER)


def is_version_live(actor: int, seq: int) -> bool:
    return _LIVE.filter(actor=actor, seq=seq).exists()


def find_live_version(actor: int, seq: int) -> Entry | None:
    pks = _LIVE.filter(actor=actor, seq=seq).values_list("pk", flat=True)
    return next(iter(rows.intact_entries(rows.read_rows(list(pks)))), None)


def is_storage_class_in_use(tier: StorageClass) -> bool:
    return _MARKS.filter(value__uid=tier.uid).exists()


def delete_orphaned_tier_marks(uid: str) -> None:
    """Delete the marks of replicas that a rule has removed, because those may be sent again."""
    VersionAttribute.objects.filter(~Exists(_ITS_VERSION), name=TIER, value__uid=uid).delete()


def copies_made_by_move(entry: Entry, move: int) -> dict[Copy, int]:
    """Return the copies that a move of a version makes, with the sizes of their bodies."""
    return {Copy(name, entry.actor, entry.seq, move): size for name, size in entry.bodies() if size}


def iter_moved_versions(after: int = 0) -> Iterator[tuple[int, Entry, TierMark, float]]:
    """Yield every version that was ever moved: its position, entry, mark, and time of the move."""
    query = _MARKS.annotate(row=_ITS_VERSION.values("pk")).order_by("pk")
    while page := list(query.filter(pk__gt=after)[:PAGE_ROWS]):
        for one in page:
            for entry in rows.intact_entries(rows.read_rows([one.row])):
                if (entry.actor, entry.seq) == (one.actor, one.seq):
                    moved_at = hlc.physical_ms(one.set_hlc) / 1000
                    yield one.pk, entry, TierMark.from_json(one.value), moved_at
        after = page[-1].pk


class MovedVersion(NamedTuple):
    entry: Entry
    mark: TierMark
    moved_at: float


def find_moved_version(actor: int, seq: int) -> MovedVersion | None:
    row = VersionAttribute.objects.filter(actor=actor, seq=seq, name=TIER).first()
    if row is None or (entry := find_live_version(actor, seq)) is None:
        return None
    return MovedVersion(entry, TierMark.from_json(row.value), hlc.physical_ms(row.set_hlc) / 1000)


def next_marks(after: int, limit: int) -> tuple[list[tuple[Dot, TierMark]], int]:
    """Return the marks among the next attributes, and the position after them; 0 at the end."""
    page = list(VersionAttribute.objects.filter(pk__gt=after).order_by("pk")[:limit])
    marks = [((a.actor, a.seq), TierMark.from_json(a.value)) for a in page if a.name == TIER]
    return marks, page[-1].pk if len(page) == limit else 0


def bodies_with_files(dot: Dot) -> list[str]:
    """Return the bodies of a version of which this node has a file."""
    return [sha256 for (sha256,) in database.fetch_all(_WITH_FILES, dot)]


def is_current_copy(uid: str, copy: Copy) -> bool:
    """Return whether a copy in a class is the one that the mark of a live version names."""
    found = database.fetch_one(_MARK_OF_LIVE, (copy.actor, copy.seq))
    mark = TierMark.from_json(json.loads(found[0]) if found else {})
    return (mark.uid, mark.move) == (uid, copy.move)


def abandon_move(copy: Copy) -> None:
    """If the move that made a copy was never finished, consume its number, so that it never is."""
    if entry := find_live_version(copy.actor, copy.seq):
        write_mark(entry, TierMark(copy.move))


def write_mark(entry: Entry, mark: TierMark) -> bool:
    """Record a move for all nodes, unless the version or the class has changed since."""
    write_modes.require_writable()
    bucket = Bucket.objects.get(pk=entry.bucket_id)
    shard = clock_shards.shard_of(bucket.name, entry.key)
    target = StorageClass.objects.select_for_update().filter(uid=mark.uid, brings_back=False)

    def change() -> bool:
        rows.lock_shard(shard)
        is_next = tier_mark(entry.actor, entry.seq).move == mark.move - 1
        if (
            not is_next
            or not is_version_live(entry.actor, entry.seq)
            or (mark.uid and not target.exists())
        ):
            return False
        stamp, position = rows.allocate_stamp(shard, clock.now_ms())
        attribute = Attribute(TIER, mark.to_json(), stamp)
        version_attributes.write(version_attributes.VersionDot(entry.actor, entry.seq), attribute)
        node, region = identity.load().node_id, settings.RS3GW_REGION
        event = attribute_event(entry, bucket, attribute, origin_node=node, origin_region=region)
        if bucket.notification and mark.uid:
            event = capture.attach_notifications(event, bucket)
        event_log.append(event, shard=shard, position=position)
        return True

    is_written = commit.run(change)
    notifier.notify(shard)
    return is_written

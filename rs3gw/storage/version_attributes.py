"""The attributes of a version that can change: tags, access list, retention and legal hold.

Each is a register that the version's dot names, so all nodes agree whatever arrives first. The
version's row has a copy of the values, which saves readers a query.
"""

import json
from collections.abc import Iterable
from dataclasses import dataclass, replace

from rs3gw.common import database
from rs3gw.storage import rows
from rs3gw.storage.core.attribute_merging import REGIONAL, Attribute, apply_attributes, supersedes
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import Dot, Stamp

_READ = (
    "SELECT name, value, set_actor, set_seq, set_hlc FROM storage_versionattribute "
    "WHERE actor = %s AND seq = %s"
)
_CHANGED = "SELECT seq FROM storage_versionattribute WHERE actor = %s AND seq IN"
_WRITE = (
    "INSERT INTO storage_versionattribute (actor, seq, name, value, set_actor, set_seq, set_hlc) "
    "VALUES (%s, %s, %s, %s, %s, %s, %s) ON CONFLICT (actor, seq, name) DO UPDATE SET "
    "value = excluded.value, set_actor = excluded.set_actor, set_seq = excluded.set_seq, "
    "set_hlc = excluded.set_hlc"
)
_FIND = "SELECT id FROM storage_objectversion WHERE actor = %s AND seq = %s"


@dataclass(frozen=True, slots=True)
class VersionDot:
    """Which version an attribute belongs to: the dot of the write that made it."""

    actor: int
    seq: int


def read(version: VersionDot, *, with_tier: bool = False) -> list[Attribute]:
    """Return the attributes set after a version was written; `with_tier` adds the `REGIONAL`."""
    return [
        Attribute(name, json.loads(value), Stamp(actor, seq, hlc))
        for name, value, actor, seq, hlc in database.fetch_all(_READ, (version.actor, version.seq))
        if with_tier or name not in REGIONAL
    ]


def dots_with_attributes(dots: Iterable[Dot]) -> set[Dot]:
    """Return which of these versions, at most a few hundred, have changed attributes."""
    by_actor: dict[int, list[int]] = {}
    for actor, seq in dots:
        by_actor.setdefault(actor, []).append(seq)
    return {
        (actor, row[0])
        for actor, seqs in by_actor.items()
        for row in database.fetch_where_in(_CHANGED, (actor,), seqs)
    }


def write(version: VersionDot, attribute: Attribute) -> bool:
    """Merge an attribute into a version, in the caller's transaction.

    Returns:
        Whether it has replaced the current value.
    """
    current = {one.name: one for one in read(version, with_tier=True)}.get(attribute.name)
    if current is not None and not supersedes(attribute, current):
        return False
    stamp = attribute.stamp
    database.execute(
        _WRITE,
        (
            version.actor,
            version.seq,
            attribute.name,
            rows.compact_json(dict(attribute.value)),
            stamp.actor,
            stamp.seq,
            stamp.hlc,
        ),
    )
    row = database.fetch_one(_FIND, (version.actor, version.seq))
    if row is not None:
        [entry] = rows.read_entries([row[0]])
        rows.update_headers(row[0], apply_attributes(entry.headers, [attribute]))
    return True


def newest_hlc(version: VersionDot) -> int:
    """Return the time of the newest change of a version; 0 when it has none."""
    return max((attribute.stamp.hlc for attribute in read(version)), default=0)


def with_stored_attributes(entry: Entry) -> Entry:
    """Return an arriving version with the attributes that arrived before it."""
    early = read(VersionDot(entry.actor, entry.seq), with_tier=True)
    return replace(entry, headers=apply_attributes(entry.headers, early)) if early else entry

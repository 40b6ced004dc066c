"""Reads the values that decide the state of a key, in a time that its versions do not increase.

A write follows all earlier writes of its writer to the same key. So only the newest values of each
writer can be the latest one, be in conflict, or add to the context of the next write. The index
`storage_ov_writers` groups a key's versions by state and writer, and a few seeks find those values.
It leaves out `null` versions, of which a key has few, and stand-ins, which are not in their
writer's order. Both are always read.
"""

from collections.abc import Collection, Iterator, Sequence
from functools import lru_cache
from typing import NamedTuple

from rs3gw.common.database import Row, fetch_all, fetch_for_each, fetch_one, fetch_where_in
from rs3gw.common.vector_clock import EMPTY_CLOCK
from rs3gw.storage import rows
from rs3gw.storage.core.copy_wanted import HERE, STAND_IN
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import NULL_VERSION, Dot, Sibling

NO_LIMIT = 2**63 - 1
# The version that changes, the one before it, and one that shows that the rest is superseded.
PAGE_ROWS = 3
NAMED_VERSIONS_MAX = 200
# State, actor, hlc and seq: a place in the index of writers.
_Position = tuple[str, int, int, int]
# A text that sorts after "live", "marker" and "tombstone".
_AFTER_ALL_STATES = "z"
# The index is read backwards, so a scan from this position meets all rows.
_START: _Position = (_AFTER_ALL_STATES, 0, 0, 0)
# Copies that a rule has removed come last: in a conflict, they supersede no other value.
_PLACING_BITS = (1, 0)
_OF_KEY = "FROM storage_objectversion v WHERE v.bucket_id = %s AND v.key = %s"
_VALUES = f"SELECT {rows.SIBLING_COLUMNS} {_OF_KEY}"
_FIRST_VALUES = f"{_VALUES} ORDER BY v.version_id LIMIT {rows.FEW_VALUES + 1}"
_IDS = "v.hlc, v.actor, v.seq, v.id, v.version_id"
_FIRST_IDS = f"SELECT {_IDS} {_OF_KEY} ORDER BY v.version_id LIMIT %s"
# SQLite uses a partial index only for conditions that are spelled as in its definition.
_IS_STAND_IN = f'v."placing" >= {STAND_IN}'
_FROM_POSITION = (
    f"{_OF_KEY} AND NOT (v.version_id = 'null') AND v.\"placing\" < {STAND_IN} "
    'AND v."placing" %% 2 = %s AND (v.state, v.actor, v.hlc, v.seq) <= (%s, %s, %s, %s) '
    "ORDER BY v.state DESC, v.actor DESC, v.hlc DESC, v.seq DESC LIMIT %s"
)
_PAGE = (
    f"SELECT {rows.SIBLING_COLUMNS}, EXISTS (SELECT 1 FROM storage_objectversion o "  # noqa: S608
    "WHERE o.bucket_id = v.bucket_id AND o.key = v.key AND o.version_id = v.version_id "
    f"AND o.id <> v.id) {_FROM_POSITION}"
)
_ORDER_PAGE = f"SELECT {_IDS}, v.state {_FROM_POSITION}"
_OF_VERSION = f"{_VALUES} AND v.version_id = %s"
_WITH_DOT = (
    f"SELECT {rows.SIBLING_COLUMNS} FROM storage_objectversion v "  # noqa: S608  (our own columns)
    "WHERE v.actor = %s AND v.seq = %s AND +v.bucket_id = %s AND v.key = %s "
    f"UNION {_VALUES} AND {_IS_STAND_IN}"
)
_EXISTING_KEYS = (
    "SELECT k.column1 FROM {keys} k WHERE EXISTS "
    "(SELECT 1 FROM storage_objectversion v WHERE v.bucket_id = %s AND v.key = k.column1)"
)
# One value of each key, and whether deleting its row leaves nothing of the key.
_ONE_VALUE_OF_KEYS = (
    f"SELECT {rows.SIBLING_COLUMNS}, k.column1, "  # noqa: S608  (our own columns)
    "NOT EXISTS (SELECT 1 FROM storage_objectversion o "
    "WHERE o.bucket_id = v.bucket_id AND o.key = v.key AND o.id <> v.id) "
    "AND NOT EXISTS (SELECT 1 FROM storage_partreference p WHERE p.version_id = v.id) "
    "AND NOT EXISTS (SELECT 1 FROM storage_versionattribute a "
    "WHERE a.actor = v.actor AND a.seq = v.seq) "
    "FROM {keys} k JOIN storage_objectversion v ON v.id = (SELECT f.id FROM "
    "storage_objectversion f WHERE f.bucket_id = %s AND f.key = k.column1 "
    "ORDER BY f.version_id LIMIT 1)"
)
_VERSION_IDS = "SELECT version_id FROM storage_objectversion WHERE id IN"


class ValueIds(NamedTuple):
    """The stamp, the row and the version of a value."""

    hlc: int
    actor: int
    seq: int
    row_id: int
    version_id: str


def read_heads(
    bucket_id: int, key: str, version_ids: Collection[str] = (), *, until_hlc: int = NO_LIMIT
) -> list[Sibling]:
    """Return a subset of a key's values that has the same winner, conflicts and context as all.

    Args:
        version_ids: All values of these versions are included, and the subset stays valid when they
            are replaced or removed.
        until_hlc: The subset is for the key as it was then, without versions deleted since. It may
            include later values.
    """
    found = fetch_all(_FIRST_VALUES, (bucket_id, key))
    if len(found) <= rows.FEW_VALUES:
        return rows.to_siblings(bucket_id, key, found)
    if len(version_ids) > NAMED_VERSIONS_MAX:
        return rows.read_siblings(bucket_id, key)
    scan = _WriterScan(bucket_id, key, version_ids, until_hlc)
    for placing_bit in _PLACING_BITS:
        scan.read(placing_bit)
    known = {sibling.row_id for sibling in scan.heads}
    others = _read_unordered(bucket_id, key, {*version_ids, *scan.shared})
    return scan.heads + rows.to_siblings(bucket_id, key, [r for r in others if r[0] not in known])


class _WriterScan:
    """Reads each writer's values, newest first, until a value that stays supersedes the rest.

    Attributes:
        shared: The ids of the versions that have further values than those in `heads`.
    """

    def __init__(self, bucket_id: int, key: str, changing: Collection[str], until_hlc: int) -> None:
        self._bucket_id, self._key = bucket_id, key
        self._changing, self._until_hlc = changing, until_hlc
        self._superseded = EMPTY_CLOCK
        self._last_group: tuple[str, int] | None = None
        self.heads: list[Sibling] = []
        self.shared: set[str] = set()

    def read(self, placing_bit: int) -> None:
        position, self._last_group = _START, None
        while True:
            page = fetch_all(_PAGE, (self._bucket_id, self._key, placing_bit, *position, PAGE_ROWS))
            for row in page:
                row_id, _version_id, actor, seq, hlc, _context, state, *_ = row
                if not all(isinstance(number, int) for number in (actor, seq, hlc)):
                    rows.raise_damaged(row_id)
                if (state, actor, hlc, seq) <= position:
                    position = self._visit(row)
            if len(page) < PAGE_ROWS:
                return

    def _visit(self, row: Row) -> _Position:
        """Keep a value if it is needed, and return where the scan continues."""
        _id, version_id, actor, seq, hlc, _context, state, *_, is_shared = row
        is_tombstone = state == "tombstone"
        if hlc > self._until_hlc and not is_tombstone:
            return state, actor, self._until_hlc, NO_LIMIT
        is_superseded = is_tombstone or self._superseded.covers(actor, seq)
        if is_superseded and self._last_group == (state, actor):
            return state, actor - 1, NO_LIMIT, NO_LIMIT
        [sibling] = rows.to_siblings(self._bucket_id, self._key, [row])
        self.heads.append(sibling)
        if is_shared:
            self.shared.add(version_id)
        if version_id not in self._changing:
            self._last_group = state, actor
            # Another value of its version, such as a delete, may win against a shared one.
            if not is_tombstone and not is_shared:
                self._superseded = self._superseded.merge(sibling.context)
        return state, actor, hlc, seq - 1


def _read_unordered(bucket_id: int, key: str, version_ids: Collection[str]) -> list[Row]:
    """Return the rows of these versions and of `null`, the stand-ins, and the listed object."""
    wanted = [NULL_VERSION, *version_ids]
    place = (bucket_id, key)
    found = fetch_all(_unordered_statement(len(wanted)), (*place, *wanted, *place, *place))
    return list({row[0]: row for row in found}.values())


@lru_cache(maxsize=16)
def _unordered_statement(version_count: int) -> str:
    marks = ", ".join(["%s"] * version_count)
    return (
        f"{_VALUES} AND v.version_id IN ({marks}) UNION ALL {_VALUES} AND {_IS_STAND_IN} "
        f"UNION ALL {_VALUES} AND v.is_latest AND v.state = 'live'"
    )


def read_heads_without_rows(bucket_id: int, key: str, row_ids: Collection[int]) -> list[Sibling]:
    """Like `read_heads`, for a change that removes these rows; they are included."""
    if len(row_ids) > NAMED_VERSIONS_MAX:
        return rows.read_siblings(bucket_id, key)
    named = {version_id for (version_id,) in fetch_where_in(_VERSION_IDS, (), list(row_ids))}
    return read_heads(bucket_id, key, named)


def read_version(bucket_id: int, key: str, version_id: str) -> list[Sibling]:
    """Return all values of one version of a key."""
    return rows.to_siblings(bucket_id, key, fetch_all(_OF_VERSION, (bucket_id, key, version_id)))


def find_by_dot(bucket_id: int, key: str, dot: Dot) -> Sibling | None:
    """Return the value of a key that this write made, or its stand-in."""
    found = rows.to_siblings(
        bucket_id, key, fetch_all(_WITH_DOT, (*dot, bucket_id, key, bucket_id, key))
    )
    return next((one for one in found if (one.stamp.actor, one.stamp.seq) == dot), None)


def has_values(bucket_id: int, key: str) -> bool:
    """Return whether a key has any value, a delete included."""
    return fetch_one(f"SELECT 1 {_OF_KEY} LIMIT 1", (bucket_id, key)) is not None


def existing_keys(bucket_id: int, keys: Sequence[str]) -> set[str]:
    """Return which of these keys, at most a few hundred, have any value."""
    return {key for (key,) in fetch_for_each(_EXISTING_KEYS, keys, (bucket_id,))}


def only_values(bucket_id: int, keys: Sequence[str]) -> dict[str, Sibling | None]:
    """Return the only value of each of these keys that exists, for at most a few hundred.

    It is None if the key has several, or one with parts, changed attributes or another place.
    """
    found: dict[str, Sibling | None] = {}
    for row in fetch_for_each(_ONE_VALUE_OF_KEYS, keys, (bucket_id,)):
        *_, placing, _listed_sum, _entry_sum, key, is_alone = row
        if key not in found:
            is_plain = is_alone and placing == HERE
            found[key] = rows.to_siblings(bucket_id, key, [row])[0] if is_plain else None
    return found


def newest_entries_of_key(bucket_id: int, key: str, limit: int) -> list[Entry]:
    """Return the newest values of a key, deletes too, the newest first; skip damaged ones."""
    newest = newest_values(bucket_id, key, limit)
    entries = rows.intact_entries(rows.read_rows([value.row_id for value in newest]))
    return sorted(entries, key=lambda entry: (entry.hlc, entry.actor, entry.seq), reverse=True)


def newest_values(bucket_id: int, key: str, limit: int) -> list[ValueIds]:
    """Return the ids of the newest values of a key, deletes too; their rows are not checked."""
    found = fetch_all(_FIRST_IDS, (bucket_id, key, limit + 1))
    if len(found) > limit:
        unordered = [
            ValueIds(hlc, actor, seq, row_id, version_id)
            for row_id, version_id, actor, seq, hlc, *_ in _read_unordered(bucket_id, key, ())
        ]
        stamps = {*unordered, *_newest_stamps(bucket_id, key, limit)}
        return sorted(filter(_has_whole_numbers, stamps), reverse=True)[:limit]
    return list(map(ValueIds._make, found))


def _has_whole_numbers(value: ValueIds) -> bool:
    """Return whether a value's stamp can be sorted. Only a damaged row has other types in it."""
    return all(type(number) is int for number in (value.hlc, value.actor, value.seq))


def _newest_stamps(bucket_id: int, key: str, limit: int) -> Iterator[ValueIds]:
    """Yield the `ValueIds` of at least the `limit` newest values of each writer."""
    for placing_bit in _PLACING_BITS:
        position = _START
        while page := fetch_all(_ORDER_PAGE, (bucket_id, key, placing_bit, *position, limit)):
            values = [(ValueIds._make(ids), state) for *ids, state in page]
            first, first_state = values[0]
            # The page may end with a few values of other groups, which get pages of their own.
            for value, state in values:
                if state == first_state and value.actor == first.actor:
                    yield value
            position = (first_state, first.actor - 1, NO_LIMIT, NO_LIMIT)

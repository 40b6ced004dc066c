"""Runs the queries of a comparison. The comparing node sends them to itself and to its peer."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from replication.core.index_digest import hash_of
from replication.core.register_merging import CHANGES, times_of
from replication.log import register_store
from replication.repair.anti_entropy import index_sums
from replication.repair.core.sum_arithmetic import SPAN_ENTRIES, Range
from replication.repair.index_repair import is_valid_text
from rs3gw.common.database import Row, fetch_all
from rs3gw.storage.models import Bucket, BucketState
from rs3gw.storage.selectors import SERVED_STATES

# In place of a bucket's name, this asks for `control_state_checksum`.
CONTROL = "registers and buckets"
RANGES_MAX = 32
KEYS_MAX = 500
# Bucket id and the fields of an `Item`, for entries and for their changed attributes.
_ITEMS = (
    "SELECT v.bucket_id, v.key, v.version_id, v.actor, v.seq, v.state, '' "
    "FROM storage_objectversion v WHERE v.hlc <= %s AND {where} UNION ALL "
    "SELECT v.bucket_id, v.key, v.version_id, v.actor, v.seq, 'attribute', "
    "a.name || ' ' || a.set_actor || '.' || a.set_seq FROM storage_objectversion v "
    "JOIN storage_versionattribute a ON v.actor = a.actor AND v.seq = a.seq "
    "WHERE v.hlc <= %s AND {where} AND a.set_hlc <= %s"
)
_IN_SPAN = "v.actor = %s AND v.seq BETWEEN %s AND %s"
# By id, or SQLite would take the key from its own index and hide a damaged one in the row.
_OF_KEYS = "v.id IN (SELECT id FROM storage_objectversion WHERE bucket_id = %s AND key IN ({}))"


@dataclass(frozen=True, slots=True)
class IndexQuery:
    """A query about the index; `docs/internals/wire-protocol.md` describes the fields."""

    through: int
    bucket: str = ""
    wants_revisions: bool = False
    wants_sections: bool = False
    sections: Sequence[Range] = ()
    spans: Sequence[Range] = ()
    keys: Sequence[str] = ()

    @classmethod
    def from_json(cls, value: Mapping[str, Any]) -> IndexQuery:
        """Parse a query; raises `ValueError`, `TypeError` or `KeyError` for a malformed one."""
        through = int(value["through"])
        if abs(through) >= 2**63:
            raise ValueError("Send a 64-bit number as `through`.")
        return cls(
            through=through,
            bucket=str(value.get("bucket", "")),
            wants_revisions=bool(value.get("wants_revisions")),
            wants_sections=bool(value.get("wants_sections")),
            sections=parse_ranges(value.get("sections", ())),
            spans=parse_ranges(value.get("spans", ())),
            keys=parse_keys(value.get("keys", ())),
        )


def parse_keys(values: Iterable[Any]) -> list[str]:
    keys = list(values)
    if len(keys) > KEYS_MAX or not all(map(is_valid_text, keys)):
        raise ValueError(f"Send at most {KEYS_MAX} keys, as text.")
    return keys


def parse_ranges(pairs: Iterable[Sequence[int]]) -> list[Range]:
    ranges = [(int(actor), int(number)) for actor, number in pairs]
    if len(ranges) > RANGES_MAX or any(max(abs(a), abs(n) * SPAN_ENTRIES) >> 63 for a, n in ranges):
        raise ValueError(f"Send at most {RANGES_MAX} pairs of writer and number.")
    return ranges


def run_query(question: IndexQuery) -> dict[str, Any]:
    """Run a query. Entries newer than its `through` count only in sections and spans."""
    through = question.through
    if question.wants_sections:
        is_ready = index_sums.update(recount_rows=index_sums.COMPARISON_ROWS)
        return {"sums": index_sums.section_sums() if is_ready else None}
    if question.sections:
        return {"sums": index_sums.span_sums(question.sections)}
    if question.bucket == CONTROL:
        revisions = {"revisions": revisions_checksum(through)} if question.wants_revisions else {}
        return {"control": control_state_checksum(through), **revisions}
    buckets = compared_buckets(question.bucket)
    items: list[Row] = []
    if question.spans:
        for actor, span in question.spans:
            first = span * SPAN_ENTRIES
            items += _read_items(through, _IN_SPAN, actor, first, first + SPAN_ENTRIES - 1)
        return {"items": [(buckets[pk], *item) for pk, *item in items if pk in buckets]}
    if question.keys:
        where = _OF_KEYS.format(", ".join(["%s"] * len(question.keys)))
        for bucket_id in buckets:
            items += _read_items(through, where, bucket_id, *question.keys)
        return {"items": [tuple(item) for _bucket_id, *item in items]}
    return {"items": []}


def compared_buckets(name: str = "") -> dict[int, str]:
    """Return the names of all buckets, or of one, by id; aliases are part of another bucket."""
    buckets = Bucket.objects.filter(state__in=(*SERVED_STATES, BucketState.INTERNAL), alias_of=None)
    return dict((buckets.filter(name=name) if name else buckets).values_list("pk", "name"))


def control_state_checksum(through: int) -> str:
    """Return one sum of this node's registers, and of the buckets that exist."""
    total = 0
    shared = register_store.replicated_registers().filter(hlc__lte=through)
    for row in shared.values_list("scope", "name", "actor", "seq", "is_deleted").iterator():
        total ^= hash_of(*row)
    merged = shared.filter(scope__in=register_store.merged_scopes(), value__has_key=CHANGES)
    for scope, name, value in merged.values_list("scope", "name", "value").iterator():
        total ^= hash_of(scope, name, times_of(value))
    buckets = Bucket.objects.filter(create_hlc__lte=through).exclude(delete_hlc__gt=through)
    for incarnation, deleted in buckets.values_list("incarnation", "delete_hlc"):
        total ^= hash_of(incarnation, deleted or 0)
    return f"{total:x}"


def revisions_checksum(through: int) -> str:
    """Return one sum of the earlier values of registers that every node must have."""
    total = 0
    revisions = register_store.permanent_revisions().filter(hlc__lte=through)
    for dot in set(revisions.values_list("actor", "seq")):
        total ^= hash_of(*dot)
    return f"{total:x}"


def _read_items(through: int, where: str, *values: object) -> list[Row]:
    """Return some items. One whose key is damaged beyond reading counts as missing."""
    items = fetch_all(_ITEMS.format(where=where), (*(through, *values) * 2, through))
    return [row for row in items if is_valid_text(row[1])]

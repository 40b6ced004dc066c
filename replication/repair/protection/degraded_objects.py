"""Lists the objects that have fewer copies than wanted, page by page.

The list comes from the *census*, this node's count of the files that each member has of each *body*
(the stored bytes of an object or of a part). No disk is asked. The *owner* of a body is the ID of a
version, or the negated ID of an open upload.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import chain

from django.db.models import Sum

from replication.log.errors import ControlError
from rs3gw.bodies import copy_counts
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.copy_tally import Tally
from rs3gw.bodies.group_bodies import START, CountedBody, Selection
from rs3gw.common import database
from rs3gw.storage.models import ObjectVersion
from rs3gw.storage.selectors import open_uploads

PAGE_ROWS = 200
# A page ends early after so many bodies and parts.
READ_ROWS_MAX = 30_000
_BEFORE_ALL = -(2**62)
_POSITION = re.compile(r"(\d{1,4})~([\w.,/-]*)~(\d{1,18})~([0-9a-f]{64})~(-?\d{1,18})", re.ASCII)

# The row of a version, or minus that of an upload; and whether the body is one of its parts.
# `+ 0` keeps SQLite from walking the index of version_id for the order.
_OWNERS = (
    "SELECT id, 0 FROM storage_objectversion WHERE sha256 = %s AND NOT (sha256 = '') AND id > %s "
    "UNION SELECT version_id, 1 FROM storage_partreference "
    "WHERE sha256 = %s AND version_id + 0 > %s "
    "UNION SELECT -upload_id, 1 FROM storage_uploadpart WHERE sha256 = %s AND -upload_id > %s "
    "ORDER BY 1 LIMIT %s"
)
_PARTS = (
    "SELECT nodes, since_ms, sha256, was_protected, is_needed FROM replication_regionbody "
    "WHERE sha256 IN (SELECT sha256 FROM storage_partreference WHERE version_id = %s "
    "UNION ALL SELECT sha256 FROM storage_uploadpart WHERE upload_id = %s)"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class DegradedObject:
    """A version or an open upload, with the copies of its least protected part."""

    bucket: str
    key: str
    version_id: str = ""
    upload_id: str = ""
    size_bytes: int
    copies: int
    nodes: list[str]
    unavailable_nodes: list[str]
    pieces: int = 0
    needed_pieces: int = 0


@dataclass(frozen=True, slots=True)
class DegradedObjects:
    """A page of the objects that have fewer copies than wanted."""

    results: list[DegradedObject]
    next_after: str | None
    is_counted: bool = True


def page(after: str = "", limit: int = PAGE_ROWS) -> DegradedObjects:
    """Return the next objects, those with the fewest copies first; raises `ControlError`."""
    start, tally = _parse_position(after), copy_counts.tally()
    if not tally.is_counted:
        return DegradedObjects([], None, is_counted=False)
    return _page_below(tally, tally.wanted_copies, after, start, limit)


def unreadable(tally: Tally, limit: int) -> list[DegradedObject]:
    """Return the first objects of which the running members have no copy and too few pieces."""
    return _page_below(tally, 1, "", _parse_position(""), limit).results if tally.is_counted else []


def _page_below(
    tally: Tally, copies: int, after: str, start: tuple[CountedBody, int], limit: int
) -> DegradedObjects:
    """Return a page of the objects that have fewer than `copies` copies, from `start` on."""
    selection = Selection.of(tally, tally.below(copies))
    found: dict[int, CountedBody] = {}
    first_parts: dict[int, str] = {}
    rows_read = 0
    for body, owner, is_part in _references(selection, *start):
        if len(found) == limit or rows_read >= READ_ROWS_MAX:
            return DegradedObjects(_describe(found, tally), after)
        if is_part and owner not in first_parts:
            first_parts[owner], parts = _first_part(owner, selection)
            rows_read += parts
        if owner and first_parts.get(owner, body.sha256) == body.sha256:
            found[owner] = body
        rows_read += 1
        after = _format_position(body, owner)
    return DegradedObjects(_describe(found, tally), None)


def _format_position(body: CountedBody, owner: int) -> str:
    """Return the text with which a client asks for the page after this object of this body."""
    nodes = body.nodes.replace(" ", ",")
    return f"{body.live_copies}~{nodes}~{body.since_ms}~{body.sha256}~{owner}"


def _parse_position(text: str) -> tuple[CountedBody, int]:
    if not text:
        return START, _BEFORE_ALL
    if not (match := _POSITION.fullmatch(text)):
        raise ControlError("That is no position in this list. Start again with the first page.")
    copies, nodes, since_ms, sha256, owner = match.groups()
    return CountedBody(int(copies), nodes.replace(",", " "), int(since_ms), sha256), int(owner)


def _references(
    selection: Selection, start: CountedBody, after: int
) -> Iterator[tuple[CountedBody, int, bool]]:
    """Yield each body with each of its objects; with 0 if the last one was deleted just now."""
    nodes = copy_counts.nodes_with([start.sha256]).get(start.sha256)
    is_unchanged = nodes == frozenset(start.nodes.split())
    for body in chain([start] if is_unchanged else [], selection.bodies(start)):
        last, has_more = after if body is start else _BEFORE_ALL, True
        while has_more:
            rows = database.fetch_all(_OWNERS, (*(body.sha256, last) * 3, PAGE_ROWS))
            yield from ((body, owner, bool(is_part)) for owner, is_part in rows)
            last, has_more = rows[-1][0] if rows else last, len(rows) == PAGE_ROWS
        if last == _BEFORE_ALL:
            yield body, 0, False


def _first_part(owner: int, selection: Selection) -> tuple[str, int]:
    """Return the one part at which an object is listed, and its number of parts."""
    groups = {nodes: (copies, until_ms) for copies, nodes, until_ms in selection.groups}
    rows = database.fetch_all(_PARTS, (owner, -owner))
    selected = (
        CountedBody(groups[nodes][0], nodes, since_ms, name)
        for nodes, since_ms, name, was_protected, is_needed in rows
        if is_needed and nodes in groups and (was_protected or since_ms <= groups[nodes][1])
    )
    return min(selected, default=START).sha256, len(rows)


def _pieces_in(group: holdings.Group, tally: Tally) -> tuple[int, int]:
    """Return how many pieces of a body are on running members, and how many a read needs.

    Both numbers are 0 if whole copies protect the body better than its pieces.
    """
    forms = (
        (sum(count for node, count in by_node.items() if node in tally.live), k)
        for k, by_node in holdings.counts_in(group).items()
    )
    pieces, k = max(forms, key=lambda form: form[0] - form[1], default=(0, 1))
    return (pieces, k) if k > 1 else (0, 0)


def _describe(found: Mapping[int, CountedBody], tally: Tally) -> list[DegradedObject]:
    versions = ObjectVersion.objects.filter(pk__in=found)
    uploads = open_uploads().filter(pk__in=[-owner for owner in found if owner < 0])
    sized = uploads.annotate(size=Sum("parts__size_bytes", default=0))
    columns = "pk", "bucket__name", "key"
    rows = {row[0]: row for row in versions.values_list(*columns, "version_id", "size_bytes")}
    rows |= {-row[0]: row for row in sized.values_list(*columns, "upload_id", "size")}

    def describe(owner: int, body: CountedBody) -> DegradedObject:
        (_, bucket, key, name, size_bytes), group = rows[owner], frozenset(body.nodes.split())
        nodes = holdings.nodes_in(group)
        pieces, needed_pieces = _pieces_in(group, tally)
        return DegradedObject(
            bucket=bucket,
            key=key,
            version_id=name if owner > 0 else "",
            upload_id=name if owner < 0 else "",
            size_bytes=size_bytes,
            copies=tally.copies_of(group),
            nodes=sorted(nodes & tally.live),
            unavailable_nodes=sorted(nodes - tally.live),
            pieces=pieces,
            needed_pieces=needed_pieces,
        )

    return [describe(owner, body) for owner, body in found.items() if owner in rows]

"""Reads what the database knows about many bodies at once, as input for the census.

A *body* is the stored bytes of an object, named by their SHA-256. The nodes of a region (a cluster)
store a body as files, which are whole copies or pieces of an erasure code. A small body is stored
*inline* instead, in the database of every node.

The *census* is the background task that counts each body's files and queues repairs. It calls
`read` with a list of hashes, and gets a `Body` for each hash. `read` works in three steps:

1. One query, `_BODY_QUERY`, finds out whether an object or an upload uses the body, and where this
   node has its first whole copy. The query also reads what the census stored last time: the body's
   previous `Count`, and its `Item` in the repair queue.
2. If this node has pieces or further copies of the body, a second query lists all its files.
3. If the body is in use and its size is still unknown, its object or upload supplies the size.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from django.conf import settings

from rs3gw.bodies import body_queue, indexed_sizes, tiered_bodies
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.body_facts import Use
from rs3gw.bodies.core.holdings import Holding
from rs3gw.common import clock, database
from rs3gw.storage.core import pieces
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.core.pieces import WHOLE, Piece
from rs3gw.storage.disks import body_locations
from rs3gw.storage.disks.blobs import EMPTY_SHA256

# The files that other nodes have newly reported to this node. `reported[sha256][node]` describes
# all files that the reporting node now has of this body.
Reported = Mapping[str, Mapping[str, holdings.Report]]
# A new write has too few copies at first, because some are still on their way. Once a body has been
# short of copies for this long (ten minutes), the missing copies count as lost.
NEW_BODY_MS_MAX = 600_000


class Count(NamedTuple):
    """The result of counting a body: its row of `RegionBody`, without its hash, size and time.

    Attributes:
        nodes: One word for each file that adds to the body's redundancy, so a duplicate of a piece
            is left out. "a b" means that the nodes a and b have one whole copy each. Any further
            file is `NODE/k/n`: "a/4/1 a/4/2" means that node a has two pieces of a code that
            needs 4 pieces. `n` only counts the node's pieces, and does not say which they are.
        holdings: All files of each node, grouped by disk, as text. It is "" if no node has anything
            but one whole copy, because `nodes` then lists all files.
        is_needed: Whether an object or an upload needs the body on the region's disks.
        is_settled: Whether the body needs no repair and no move.
        has_right_count: Whether the body has the right number of files, even if some of them are
            on a substitute node, because the node on which they belong has no room.
        was_protected: Whether the body has ever had all its copies or pieces, or is too old to be a
            new write that still waits for them.
        had_object: Whether an object has ever referred to the body.
    """

    nodes: str
    holdings: str
    is_needed: bool
    is_settled: bool
    has_right_count: bool
    was_protected: bool
    had_object: bool

    @property
    def held(self) -> dict[str, Holding]:
        """The files that each node has of the body, parsed from `nodes` and `holdings`."""
        return holdings.from_row(self.nodes, self.holdings)


class Item(NamedTuple):
    """A body's entry in the repair queue: its row of `HealingItem`.

    Attributes:
        kind: The step to carry out, such as "fetch" or "drop".
        is_requested: Whether an error or a job asked for the step, and not the census itself.
        disk: The disk that the step works on, or the source of a fetch. This value selects the
            worker thread that carries out the step.
        job: The ID of the `HealingJob` that the step belongs to; 0 for none.
        live_copies: How many copies the body has left. Items with fewer copies run first.
        damaged_files: The names of this node's files that a check has found damaged, separated by
            spaces.
    """

    id: int
    kind: str
    is_requested: bool
    disk: str
    job: int
    live_copies: int
    damaged_files: str | None


class Facts(NamedTuple):
    """The census's knowledge of a body, except for the body's hash, size and time.

    Many bodies have equal facts. The census uses them as a cache key, and decides only once for all
    such bodies.

    Attributes:
        use: Whether anything refers to the body and needs its files; see `_use_of`.
        has_object: Whether a version of an object refers to the body now. `Count.had_object`
            remembers this after the version is deleted.
        is_small: Whether the body is a small one that this node has yet to fetch into its database.
            It is False for a small body that is already in the database, or is stored as files.
        is_in_database: Whether this node has the body in its database.
        is_marked: Whether a file of the body on this node is marked as about to be deleted.
        was_protected: As in `last_count`, but also True if the body has since become too old to be
            a new write. It is False without a previous count.
        disks: This node's files of the body, each with the ID of its disk.
        reported: The nodes that have newly reported on the body, each with its files. For the
            other nodes, `last_count.held` still applies.
        last_count: The previous count; None if the census has stored none for the body.
        item: The body's entry in the repair queue; None if it has no entry.
    """

    use: Use
    has_object: bool
    is_small: bool
    is_in_database: bool
    is_marked: bool
    was_protected: bool
    disks: tuple[tuple[Piece, str], ...]
    reported: tuple[tuple[str, Holding], ...]
    last_count: Count | None
    item: Item | None


class Body(NamedTuple):
    """One body, with all that the census knows about it.

    Attributes:
        size_bytes: The best known size of the body; 0 if no source gives a size.
        counted_bytes: The size that the previous count recorded; 0 without a previous count.
        since_ms: Since when the body has been in the condition that the previous count found, such
            as unused or short of copies. It is in Unix milliseconds; 0 without a previous count.
    """

    sha256: str
    size_bytes: int
    counted_bytes: int
    since_ms: int
    facts: Facts


class _BodyColumns(NamedTuple):
    """The first columns of `_BODY_QUERY`, in their order. SQLite gives 0 or 1 for a bool.

    Attributes:
        object_bytes: The size of an object with this body; 0 if the body is only one part of a
            multipart object, and None if no object refers to the body.
        has_upload: Whether the body is a part of an unfinished multipart upload.
        is_kept: Whether the table `KeptBody` lists the body, as for an object in quarantine.
        is_marked: Whether a file of the body on this node is marked as about to be deleted.
        has_classes: Whether the region has any *storage class*, which is an external S3 endpoint
            to which bodies can move.
        inline_bytes: The body's size if it is stored in this node's database.
        disk: The disk of this node's first whole copy, if it has one.
        file_bytes: The size of that copy.
        has_further_files: Whether this node has files of the body besides that copy.
        counted_bytes: The size that the previous count recorded; None without a previous count.
        since_ms: As in `Body`, but None without a previous count.
    """

    sha256: str
    object_bytes: int | None
    has_upload: bool
    is_kept: bool
    is_marked: bool
    has_classes: bool
    inline_bytes: int | None
    disk: str | None
    file_bytes: int | None
    has_further_files: bool | None
    counted_bytes: int | None
    since_ms: int


class _Row(NamedTuple):
    """A row of `_BODY_QUERY`, split into the columns of the body, its count and its item."""

    body: _BodyColumns
    last_count: Count | None
    item: Item | None


# Selects one row for each hash. `{keys}` is replaced by a table of the hashes, whose only column is
# `column1`. The result has the fields of `_BodyColumns`, then of `Count`, and then of `Item`.
_BODY_QUERY = (
    "SELECT column1, "  # noqa: S608  (our own text)
    # object_bytes. SQLite uses the partial index on sha256 only if a query repeats the index's
    # condition word for word, hence `NOT (sha256 = '')`.
    "COALESCE((SELECT CAST(size_bytes AS bigint) FROM storage_objectversion "
    "WHERE sha256 = column1 AND NOT (sha256 = '') LIMIT 1), "
    "(SELECT 0 FROM storage_partreference WHERE sha256 = column1 LIMIT 1)), "
    # has_upload, is_kept, is_marked and has_classes
    "EXISTS (SELECT 1 FROM storage_uploadpart WHERE sha256 = column1), "
    "EXISTS (SELECT 1 FROM storage_keptbody WHERE sha256 = column1), "
    f"EXISTS (SELECT 1 FROM replication_dropmark WHERE {pieces.sql_is_file_of('column1')}), "
    "EXISTS (SELECT 1 FROM replication_storageclass), "
    # inline_bytes, disk and file_bytes
    "(SELECT length(data) FROM storage_inlinebody WHERE sha256 = column1), l.disk, l.size_bytes, "
    # has_further_files. In `storage_bodylocation`, the column `sha256` is a file name: the hash for
    # the first whole copy, and the hash plus a suffix for any further file. So this tests whether
    # the next name in the table still begins with the hash.
    "(SELECT MIN(sha256) FROM storage_bodylocation WHERE sha256 > column1) "
    f"< {pieces.sql_after_files_of('column1')}, "
    # counted_bytes and since_ms, and then the fields of `Count` and of `Item`
    "r.size_bytes, r.since_ms, "
    f"{', '.join(f'r.{name}' for name in Count._fields)}, "
    f"{', '.join(f'i.{name}' for name in Item._fields)} "
    "FROM {keys} wanted "
    # `l` is this node's first whole copy, `r` is the previous count, and `i` is the queue's item.
    "LEFT JOIN storage_bodylocation l ON l.sha256 = column1 "
    "LEFT JOIN replication_regionbody r ON r.sha256 = column1 "
    "LEFT JOIN replication_healingitem i ON i.sha256 = column1"
)
# Where the columns of `Count` and of `Item` begin in such a row.
_COUNT_START = len(_BodyColumns._fields)
_ITEM_START = _COUNT_START + len(Count._fields)


def _split_row(values: Sequence[Any]) -> _Row:
    """Split a row of `_BODY_QUERY` into named tuples. A missing count or item becomes None."""
    body = _BodyColumns._make(values[:_COUNT_START])
    item_id = values[_ITEM_START]
    has_count = body.counted_bytes is not None
    has_item = item_id is not None
    return _Row(
        body,
        Count._make(values[_COUNT_START:_ITEM_START]) if has_count else None,
        Item._make(values[_ITEM_START:]) if has_item else None,
    )


def read(names: Sequence[str], reported: Reported | None = None) -> list[Body]:
    """Read the bodies with these hashes from the database.

    Names that are no valid hash are left out, and so is the empty body, which has no files. A hash
    that no table knows still gives a `Body`: an unused one, without files, count or item.

    Args:
        names: The hashes of the bodies.
        reported: New reports of other nodes, which the database does not contain yet.
    """
    # The names come from the database, where a damaged row may contain any text.
    hashes = [name for name in names if is_hash(name) and name != EMPTY_SHA256]
    rows: dict[str, _Row] = {}
    for batch in body_queue.batches(hashes):
        for values in database.fetch_for_each(_BODY_QUERY, batch, ()):
            row = _split_row(values)
            rows[row.body.sha256] = row

    # `_BODY_QUERY` gives only this node's first whole copy. Look up any further files separately.
    hashes_with_further_files = [
        sha256 for sha256, row in rows.items() if row.body.has_further_files
    ]
    disks_by_hash: dict[str, dict[Piece, str]] = {}
    for batch in body_queue.batches(hashes_with_further_files):
        disks_by_hash |= body_locations.files_of(batch)

    reported = reported or {}
    new_write_cutoff_ms = clock.now_ms() - NEW_BODY_MS_MAX
    bodies = {
        sha256: _build_body(
            row, reported.get(sha256, {}), disks_by_hash.get(sha256), new_write_cutoff_ms
        )
        for sha256, row in rows.items()
    }
    _look_up_missing_sizes(bodies)
    return list(bodies.values())


def _look_up_missing_sizes(bodies: dict[str, Body]) -> None:
    """Give each used body of unknown size the size that its object or upload records.

    A body's size is unknown if this node does not store the body, and no report or count gives a
    size. If such a body is small, this node's database lacks it, so the body gets `is_small`.
    `bodies` is changed in place.
    """
    hashes_without_size = [
        sha256
        for sha256, body in bodies.items()
        if not body.size_bytes and body.facts.use is not Use.UNUSED
    ]
    for sha256, size_bytes in indexed_sizes.read(hashes_without_size).items():
        is_small = 0 < size_bytes <= settings.RS3GW_INLINE_BODY_MAX_BYTES
        facts = bodies[sha256].facts._replace(is_small=is_small)
        bodies[sha256] = bodies[sha256]._replace(size_bytes=size_bytes, facts=facts)


def _use_of(columns: _BodyColumns) -> Use:
    """Return whether a body is needed on the region's disks, only kept, or unused.

    - `NEEDED`: An object or an upload wants the body's files on the nodes.
    - `KEPT`: Something refers to the body but wants no such files. Either the body has moved to a
      storage class, or only `KeptBody` lists it.
    - `UNUSED`: Nothing refers to the body.
    """
    if columns.object_bytes is not None or columns.has_upload:
        is_only_in_class = columns.has_classes and not tiered_bodies.is_needed_on_disk(
            columns.sha256
        )
        return Use.KEPT if is_only_in_class else Use.NEEDED
    return Use.KEPT if columns.is_kept else Use.UNUSED


def _build_body(
    row: _Row,
    reports: Mapping[str, holdings.Report],
    disk_by_file: Mapping[Piece, str] | None,
    new_write_cutoff_ms: int,
) -> Body:
    """Build a `Body` from a row of `_BODY_QUERY` and from other nodes' new reports.

    Args:
        reports: By the node's name, the files that the node has newly reported for this body.
        disk_by_file: The disk of each file of the body on this node. It is None if this node has
            at most one whole copy, whose disk the row itself names.
        new_write_cutoff_ms: A needed body whose `since_ms` is before this time is no longer a new
            write. It gets `was_protected`, so that its missing copies count as lost.
    """
    columns, count = row.body, row.last_count
    was_protected = count is not None and bool(
        count.was_protected or (count.is_needed and columns.since_ms < new_write_cutoff_ms)
    )
    has_object = columns.object_bytes is not None
    use = _use_of(columns)
    reported, reported_bytes = [], 0
    for node, report in reports.items():
        bytes_in_report, holding = holdings.from_report(report)
        reported.append((node, holding))
        reported_bytes = max(reported_bytes, bytes_in_report)

    # Take the size from the first source that knows it.
    size_bytes = (
        columns.file_bytes or columns.inline_bytes or reported_bytes or columns.counted_bytes or 0
    )
    if disk_by_file is not None:
        # This node has pieces or further copies.
        disks = tuple(disk_by_file.items())
    else:
        # This node has one whole copy, or no file.
        disks = () if columns.disk is None else ((WHOLE, columns.disk),)
        object_bytes = columns.object_bytes or 0
        if not size_bytes and object_bytes > settings.RS3GW_INLINE_BODY_MAX_BYTES:
            # No source knows the size of this large body. The object's size is near enough until a
            # node reports the body, because encryption adds little. Any other body of unknown size
            # is left to `_look_up_missing_sizes`.
            size_bytes = object_bytes

    facts = Facts(
        use=use,
        has_object=has_object,
        is_small=False,
        is_in_database=columns.inline_bytes is not None,
        is_marked=bool(columns.is_marked),
        was_protected=was_protected,
        disks=disks,
        reported=tuple(reported),
        last_count=count,
        item=row.item,
    )
    return Body(
        columns.sha256, size_bytes, columns.counted_bytes or 0, columns.since_ms or 0, facts
    )

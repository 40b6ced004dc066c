"""Lists the objects that had a file on a failed disk of this node, or that are unreadable.

A body is the stored bytes of an object or of one of its parts, named by their SHA-256. Its files
are whole copies or erasure-coded pieces. The name of each file begins with the body's hash.
`BodyLocation` says on which disk of this node each file is, and `RegionBody` says which nodes have
files of each body.

The admin, the REST API and the command line show this list, so that an operator can see which
objects a failure has put at risk, and whether other copies exist.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from django.db.models import CharField, Exists, OuterRef, QuerySet, Value
from django.db.models.functions import NullIf, Substr

from replication.models import RegionBody
from rs3gw.bodies import body_queue, body_search, copy_counts, region_bodies, table_answers
from rs3gw.storage import rows
from rs3gw.storage.core import pieces
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks import blobs, body_locations, disk_list
from rs3gw.storage.models import (
    BodyLocation,
    Bucket,
    ObjectState,
    ObjectVersion,
    PartReference,
    UploadPart,
)

# How many rows one page may search. With more affected files or bodies than this, a page scans this
# many versions in the order of their IDs, and may come out short or empty.
SEARCH_ROWS = 20_000
# How many objects one page lists at most.
PAGE_ROWS = 200
# The body's hash, cut from a column `sha256` that may hold the longer name of a piece.
_HASH = Substr("sha256", 1, pieces.HASH_CHARS)


@dataclass(frozen=True, slots=True)
class LostObject:
    """A version that had a file on a failed disk of this node, or that the region cannot read."""

    bucket: str
    key: str
    version_id: str
    size_bytes: int
    has_other_copy: bool
    other_region: str


@dataclass(frozen=True, slots=True)
class LostObjects:
    """A page of the objects that were on failed disks."""

    results: list[LostObject]
    next_after: int | None


def versions_on(disk_ids: Sequence[str]) -> QuerySet[ObjectVersion]:
    """Return the live versions that have a file on these disks, in the order of their IDs."""
    return _versions_with(BodyLocation.objects.filter(disk__in=disk_ids))


def _versions_with(*tables: QuerySet[Any]) -> QuerySet[ObjectVersion]:
    """Return the live versions that use a body named in the column `sha256` of these queries."""
    ids: list[QuerySet[Any, Any]] = []
    for names in (table.order_by().values(hash=_HASH) for table in tables):
        # SQLite uses the partial index only if the query repeats its condition.
        whole = ObjectVersion.objects.filter(sha256__in=names).exclude(sha256="").values("pk")
        parted = PartReference.objects.filter(sha256__in=names).values("version")
        ids += whole.order_by(), parted.order_by()
    # For an OR of these, PostgreSQL reads all versions.
    found = ObjectVersion.objects.filter(pk__in=ids[0].union(*ids[1:]))
    return found.filter(state=ObjectState.LIVE).order_by("pk")


def estimate_versions(disk_id: str, bodies: int, *, sample_size: int) -> int:
    """Estimate how many versions have a file on a disk, from a sample of the disk's files.

    The number of files is no good estimate, because copies of an object share one body, and an
    object with parts has many bodies.

    Args:
        bodies: How many files the disk has in all.
    """
    sample = BodyLocation.objects.filter(disk=disk_id).order_by("sha256")[:sample_size]
    names = sample.values(hash=_HASH)
    whole = ObjectVersion.objects.filter(sha256__in=names, state=ObjectState.LIVE)
    parts = PartReference.objects.filter(sha256__in=names).values("version")
    scale = bodies / sample_size
    hits = Counter(one["version"] for one in parts)
    # A version with several parts in the sample is not one of many that the sample has missed.
    parted = sum(scale if count == 1 else 1 for count in hits.values())
    return round(scale * whole.exclude(sha256="").count() + parted)


def page(after: int = 0) -> LostObjects:
    """Return the next page of affected objects, and whether other nodes or regions have them.

    Args:
        after: The `next_after` of the previous page, which is the ID of a version's row.
    """
    failed = [disk.id for disk in disk_list.all_disks() if disk.has_marker and not disk.is_working]
    unreadable = _unreadable_bodies()
    listed, searched_to = _versions_after(failed, unreadable, after)
    bucket_ids = dict(listed.values_list("pk", "bucket")[:PAGE_ROWS])
    entries = rows.intact_entries(rows.read_rows(list(bucket_ids)))
    buckets = dict(Bucket.objects.filter(pk__in=bucket_ids.values()).values_list("pk", "name"))
    sizes = dict(body for entry in entries for body in entry.bodies())
    missing = _without_other_copy(sizes, failed, unreadable)
    in_regions = region_bodies.find([body for body in sizes.items() if body[0] in missing])

    def region_with(entry: Entry) -> str:
        """Return a paired region that has all bodies that this region lacks of a version, or ""."""
        needed = missing.intersection(name for name, _ in entry.bodies())
        return next((one.region for one in in_regions if needed and needed <= one.present), "")

    results = [
        LostObject(
            bucket=buckets.get(bucket_ids[entry.row_id or 0], ""),
            key=entry.key,
            version_id=entry.version_id,
            size_bytes=entry.size_bytes,
            has_other_copy=missing.isdisjoint(name for name, _ in entry.bodies()),
            other_region=region_with(entry),
        )
        for entry in sorted(entries, key=lambda entry: entry.row_id or 0)
    ]
    return LostObjects(results, max(bucket_ids) if len(bucket_ids) == PAGE_ROWS else searched_to)


def uploads_with_lost_parts() -> list[str]:
    """Return `bucket/key` of the first open multipart uploads that have lost a part.

    `page` does not list them, because they have no version yet.
    """
    parts = UploadPart.objects.filter(sha256__in=body_queue.lost_items().values("sha256"))
    names = parts.values_list("upload__bucket__name", "upload__key").order_by().distinct()
    return sorted(f"{bucket}/{key}" for bucket, key in names[:PAGE_ROWS])


def _unreadable_bodies() -> QuerySet[RegionBody]:
    """Return the needed bodies that have too few files on the running nodes to be read.

    The result is empty while the region's files are still being counted.
    """
    tally = copy_counts.tally()
    groups = [" ".join(sorted(group)) for group in tally.below(1) if tally.is_counted]
    return RegionBody.objects.filter(is_needed=True, nodes__in=groups)


def _versions_after(
    disk_ids: Sequence[str], unreadable: QuerySet[RegionBody], after: int
) -> tuple[QuerySet[ObjectVersion], int | None]:
    """Return the affected versions whose IDs follow `after`, and where the search has stopped.

    The second value is the last ID that was searched, or None if the search has reached the end.
    """
    files = BodyLocation.objects.filter(disk__in=disk_ids)
    if not (files[SEARCH_ROWS:].exists() or unreadable[SEARCH_ROWS:].exists()):
        return _versions_with(files, unreadable).filter(pk__gt=after), None
    # Sorting the versions of millions of files takes minutes, so this goes along the index.
    rest = ObjectVersion.objects.filter(pk__gt=after).order_by("pk")
    last = rest.values_list("pk", flat=True)[SEARCH_ROWS:].first()
    # A version with parts has no hash of its own. NULL in its place matches no file.
    body_hash = NullIf(OuterRef("sha256"), Value(""), output_field=CharField())
    is_on_failed_disk = Exists(files.filter(body_locations.is_file_of(body_hash)))
    is_there = is_on_failed_disk | Exists(unreadable.filter(sha256=OuterRef("sha256")))
    has_part = Exists(PartReference.objects.filter(is_there, version=OuterRef("pk")))
    searched = rest if last is None else rest.filter(pk__lte=last)
    return searched.filter(is_there | has_part, state=ObjectState.LIVE), last


def _without_other_copy(
    sizes: dict[str, int], disk_ids: Sequence[str], unreadable: QuerySet[RegionBody]
) -> set[str]:
    """Return the hashes of those of these bodies that no reachable node can restore.

    Only the bodies that had a file on one of these disks, or that count as unreadable, are searched
    for.

    Args:
        sizes: The size of each body, by its hash.
    """
    doubtful = set[str]()
    for names in body_queue.batches(list(sizes)):
        files = body_locations.files_of(names).items()
        doubtful.update(name for name, own in files if not set(own.values()).isdisjoint(disk_ids))
        doubtful.update(unreadable.filter(pk__in=names).values_list("pk", flat=True))
    damaged = body_queue.damaged_files(doubtful)
    wanted = [(n, sizes[n]) for n in doubtful if n in damaged or not blobs.is_on_disk(n)]
    missing = body_search.search(table_answers.perhaps_not_elsewhere(wanted)).missing
    return {name for name, _ in missing}

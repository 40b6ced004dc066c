"""Lists the objects whose bodies were on a failed disk, and have not been copied again."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from django.db.models import CharField, Exists, OuterRef, QuerySet, Value
from django.db.models.functions import Concat, NullIf, Substr

from replication.bodies import body_search, region_bodies, table_answers
from rs3gw.storage import rows
from rs3gw.storage.core import pieces
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks import blobs, body_locations, disk_list
from rs3gw.storage.models import BodyLocation, Bucket, ObjectState, ObjectVersion, PartReference

SEARCH_ROWS = 20_000
PAGE_ROWS = 200
_HASH = Substr("sha256", 1, pieces.HASH_CHARS)


@dataclass(frozen=True, slots=True)
class LostObject:
    """A version of an object whose copy or piece on this node was on a failed disk."""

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
    """Return the versions that have a body or a part on these disks, in the order of their rows."""
    names = BodyLocation.objects.filter(disk__in=disk_ids).values(hash=_HASH)
    # SQLite uses the partial index only if the query repeats its condition.
    whole = ObjectVersion.objects.filter(sha256__in=names).exclude(sha256="").values("pk")
    parted = PartReference.objects.filter(sha256__in=names).values("version")
    # For an OR of the two, PostgreSQL reads all versions.
    found = ObjectVersion.objects.filter(pk__in=whole.order_by().union(parted.order_by()))
    return found.filter(state=ObjectState.LIVE).order_by("pk")


def estimate_versions(disk_id: str, bodies: int, *, sample_size: int) -> int:
    """Estimate how many versions have one of the `bodies` of a disk, from a sample of them.

    Copies of an object share a body, and an object with parts has many.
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
    """Return the next objects, and ask the other nodes and regions whether they have them."""
    failed = [disk.id for disk in disk_list.all_disks() if disk.has_marker and not disk.is_working]
    listed, searched_to = _versions_after(failed, after)
    bucket_ids = dict(listed.values_list("pk", "bucket")[:PAGE_ROWS])
    entries = rows.intact_entries(rows.read_rows(list(bucket_ids)))
    buckets = dict(Bucket.objects.filter(pk__in=bucket_ids.values()).values_list("pk", "name"))
    sizes = dict(body for entry in entries for body in entry.bodies())
    missing = _without_other_copy(sizes, failed)
    in_regions = region_bodies.find([body for body in sizes.items() if body[0] in missing])

    def region_with(entry: Entry) -> str:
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


def _versions_after(
    disk_ids: Sequence[str], after: int
) -> tuple[QuerySet[ObjectVersion], int | None]:
    """Return the next versions on these disks, and the last id searched unless that is the end."""
    files = BodyLocation.objects.filter(disk__in=disk_ids)
    if not files[SEARCH_ROWS:].exists():
        return versions_on(disk_ids).filter(pk__gt=after), None
    # Sorting the versions of millions of files takes minutes, so this goes along the index.
    rest = ObjectVersion.objects.filter(pk__gt=after).order_by("pk")
    last = rest.values_list("pk", flat=True)[SEARCH_ROWS:].first()
    # The names of a body's pieces sort right after its hash. Without a hash, the range is empty.
    first = NullIf(OuterRef("sha256"), Value(""), output_field=CharField())
    end = Concat(first, Value("z"), output_field=CharField())
    is_there = Exists(files.filter(sha256__gte=first, sha256__lt=end))
    has_part = Exists(PartReference.objects.filter(is_there, version=OuterRef("pk")))
    searched = rest if last is None else rest.filter(pk__lte=last)
    return searched.filter(is_there | has_part, state=ObjectState.LIVE), last


def _without_other_copy(sizes: dict[str, int], disk_ids: Sequence[str]) -> set[str]:
    names, on_failed = list(sizes), set[str]()
    for start in range(0, len(names), PAGE_ROWS):
        files = body_locations.files_of(names[start : start + PAGE_ROWS]).items()
        on_failed.update(name for name, own in files if not set(own.values()).isdisjoint(disk_ids))
    wanted = [(name, sizes[name]) for name in on_failed if not blobs.is_on_disk(name)]
    missing = body_search.search(table_answers.perhaps_not_elsewhere(wanted)).missing
    return {name for name, _ in missing}

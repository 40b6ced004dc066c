"""Lists a backup by bucket and folder, and says what of it cannot be restored."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime

from replication.log import readable_versions
from replication.log.errors import ControlError
from rs3gw.backup.core.region_format import Row
from rs3gw.backup.region import source_reads
from rs3gw.backup.region.contents import backed_up_index, restore_targets
from rs3gw.backup.region.contents.sorted_objects import Facts, open_sorted
from rs3gw.common import clock
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import Entry

PAGE_ROWS_MAX = 1000
# A page ends early if its objects have many parts, or their keys are in a slow Vault.
PAGE_BODIES_MAX, PAGE_SECONDS_MAX = 20_000, 5.0
LACKS_BYTES = "Its bytes are missing or damaged in the backup."


@dataclass(frozen=True, slots=True, kw_only=True)
class BackedUpBucket:
    """A bucket in a backup."""

    name: str
    owner: str
    object_count: int
    size_bytes: int
    is_deleted: bool
    problem: str


@dataclass(frozen=True, slots=True, kw_only=True)
class BackedUpObject:
    """An object in a backup."""

    key: str
    size_bytes: int
    last_modified: datetime
    now: str
    problem: str


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupContents:
    """A page of a backup's buckets, or of one bucket's folders and objects."""

    backup: str
    made_at: datetime
    percent: int
    buckets: list[BackedUpBucket] = field(default_factory=list)
    folders: list[str] = field(default_factory=list)
    objects: list[BackedUpObject] = field(default_factory=list)
    next_start_after: str = ""


def list_contents(
    backup: str = "",
    bucket: str = "",
    prefix: str = "",
    *,
    start_after: str = "",
    recursive: bool = False,
    limit: int = PAGE_ROWS_MAX,
) -> BackupContents:
    """Return a page. While its `percent` is below 100 it is empty: call again."""
    name = backed_up_index.named(backup)[0]
    index = backed_up_index.open_index(str(name))
    buckets = index.buckets()
    if bucket and bucket not in buckets:
        raise ControlError(f"The backup has no bucket {bucket}. Try another backup.")
    with open_sorted(index) as objects:
        page = BackupContents(backup=str(name), made_at=name.made_at, percent=objects.fill())
        if page.percent < 100:
            return page
        names = [bucket] if bucket else sorted(one for one in buckets if one > start_after)
        totals = objects.totals()
        page = replace(
            page, buckets=[_bucket(buckets[one], totals, name.made_at) for one in names[:limit]]
        )
        if not bucket:
            return replace(page, next_start_after=names[limit - 1] if names[limit:] else "")
        found = objects.walk(buckets[bucket]["id"], prefix, start_after, recursive=recursive)
        return _with_objects(page, found, limit)


def _bucket(row: Row, totals: Mapping[int, tuple[int, int]], made_at: datetime) -> BackedUpBucket:
    now, (count, size_bytes) = selectors.find_bucket(row["name"]), totals.get(row["id"], (0, 0))
    return BackedUpBucket(
        name=row["name"],
        owner=row["owner"],
        object_count=count,
        size_bytes=size_bytes,
        is_deleted=now is None or now.owner != row["owner"],
        problem=restore_targets.problem(row["name"], row["owner"], made_at),
    )


def _with_objects(
    page: BackupContents, found: Iterator[tuple[str, Facts | None]], limit: int
) -> BackupContents:
    [bucket], deadline = page.buckets, clock.monotonic() + PAGE_SECONDS_MAX
    folders, objects, problems, bodies, last = [], {}, {}, set[str](), ""
    for count, (key, facts) in enumerate(found, 1):
        if facts is None:
            folders.append(key)
        else:
            objects[key], problems[key] = facts, readable_versions.key_problem(facts.encryption)
            bodies.update(facts.bodies)
        if count >= limit or len(bodies) >= PAGE_BODIES_MAX or clock.monotonic() > deadline:
            last = key if next(found, None) else ""
            break
    lacking = bodies - source_reads.find(list(bodies), page.backup)
    live = None if bucket.is_deleted else selectors.find_bucket(bucket.name)
    current = selectors.newest_entries(live, list(objects)) if live and objects else {}
    listed = [
        BackedUpObject(
            key=key,
            size_bytes=facts.size_bytes,
            last_modified=datetime.fromisoformat(facts.last_modified),
            now=_change(facts, current.get(key)),
            problem=LACKS_BYTES if lacking & {*facts.bodies} else problems[key] or bucket.problem,
        )
        for key, facts in objects.items()
    ]
    return replace(page, folders=folders, objects=listed, next_start_after=last)


def _change(then: Facts, now: Entry | None) -> str:
    if now is None or now.is_delete():
        return "deleted"
    return (
        "unchanged" if [name for name, size in now.bodies() if size] == then.bodies else "changed"
    )

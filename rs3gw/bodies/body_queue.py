"""The queue of this node's repair work, such as fetching, checking, moving or deleting files.

A *body* is the stored bytes of an object, named by their SHA-256. The queue has at most one item
for each body, and the least protected bodies come first.

The *census*, which counts the copies of each body in the region, adds, changes and removes items as
`body_steps` decides. Errors and jobs ask for items with `request`. The worker that carries an item
out calls `finish` or `postpone`.
"""

import itertools
import logging
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from functools import partial

from django.db import DatabaseError
from django.db.models import F, Q, QuerySet

from replication.models import HealingCount, HealingItem, HealingJob, ItemKind
from replication.models.jobs import RUNNABLE_STATES
from rs3gw.common import clock, database
from rs3gw.storage import commit
from rs3gw.storage.core import pieces
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import StorageError

logger = logging.getLogger(__name__)

# These are for the worker of the file's disk. A fetch gets its `disk` from `fetches`.
DISK_KINDS: tuple[str, ...] = (
    ItemKind.CHECK,
    ItemKind.DROP,
    ItemKind.DELETE,
    ItemKind.MOVE,
    ItemKind.STAT,
)
NO_JOB = 0
# Bodies with more copies are no less urgent.
COPIES_MAX = 3
# Then a missing body counts as lost, and no job waits for it.
ATTEMPTS_MAX = 10
RETRY_SECONDS_MAX = 60.0
NEVER = datetime(9000, 1, 1, tzinfo=UTC)
BATCH_ROWS = 400

_COLUMNS = "id, sha256, size_bytes, live_copies, attempts"
_DUE = (
    f"SELECT {_COLUMNS} FROM replication_healingitem "  # noqa: S608  (our own text)
    "WHERE kind = %s AND disk = %s AND job = %s AND live_copies = %s "
    "AND next_attempt_at <= %s ORDER BY next_attempt_at LIMIT %s"
)
_HAS_ANY = "SELECT 1 FROM replication_healingitem WHERE kind = %s AND disk = %s LIMIT 1"
_NEXT_SOURCE = "SELECT MIN(disk) FROM replication_healingitem WHERE kind = 'fetch' AND disk > %s"
_ASSIGN = "UPDATE replication_healingitem SET disk = %s WHERE id = %s AND kind = %s"
_DISKS = "SELECT sha256, disk FROM storage_bodylocation WHERE sha256 IN"
_DAMAGED = "SELECT damaged_files FROM replication_healingitem WHERE sha256 IN"
_NOTE = "INSERT INTO replication_bodychange (sha256) VALUES (%s)"
_ITEM = "replication_healingitem WHERE id = %s AND kind = %s"
_NOTE_WITH_JOB = f"INSERT INTO replication_bodychange (sha256, job) SELECT sha256, job FROM {_ITEM}"  # noqa: S608
_POSTPONE = (
    "UPDATE replication_healingitem SET next_attempt_at = %s, attempts = %s, last_error = %s "
    "WHERE id = %s AND kind = %s"
)
_DUE_TIMES = (
    "SELECT k.column1, d.column1, MIN((SELECT MIN(next_attempt_at) FROM replication_healingitem "
    "WHERE kind = k.column1 AND disk = d.column1 AND job = j.column1 AND live_copies = c.column1)) "
    "FROM (VALUES {}) k, (VALUES {}) d, (VALUES {}) j, (VALUES {}) c GROUP BY 1, 2"
)
# Between disks; only its job counts that.
MOVED = "moved"
_JOB_FIELDS = {MOVED: "moved", "fetched": "moved", "sent": "moved", "dropped": "dropped"}


def note_changes(names: Iterable[str]) -> None:
    """Have the census look at these bodies."""
    if rows := [(name,) for name in names]:
        commit.run(partial(database.execute_many, _NOTE, rows))


def request(kind: ItemKind, bodies: Iterable[Body], *, why: str = "", job: int = NO_JOB) -> None:
    """Queue a step for these bodies or files, before all other work and in place of any other."""
    sizes, now = dict(bodies), clock.utcnow()
    fields = {"kind": kind, "job": job, "is_requested": True, "next_attempt_at": now}

    def write(names: Sequence[str]) -> None:
        disks = {row[0]: row[1] for row in database.fetch_where_in(_DISKS, (), names)}
        items = [
            HealingItem(
                sha256=pieces.hash_of(name),
                size_bytes=sizes[name],
                disk=disks.get(name, DATA_DIRECTORY_ID) if kind in DISK_KINDS else "",
                last_error=why,
                created_at=now,
                **fields,
            )
            for name in {pieces.hash_of(name): name for name in names}.values()
        ]
        HealingItem.objects.bulk_create(
            items,
            update_conflicts=True,
            unique_fields=["sha256"],
            update_fields=[*fields, "size_bytes", "disk", "live_copies", "attempts", "last_error"],
        )
        note_changes(names)

    for names in batches(list(sizes)):
        commit.run(partial(write, names))


def batches(names: Sequence[str]) -> list[Sequence[str]]:
    return [names[first : first + BATCH_ROWS] for first in range(0, len(names), BATCH_ROWS)]


def report_damage(sha256: str, size_bytes: int, why: str) -> None:
    """Record that a copy or a piece is damaged on this node; never raises.

    The caller goes on with another copy, so it must not fail because the database does.
    """
    logger.error("the body %s is damaged here: %s", sha256, why)
    try:
        if (
            not suspects()
            .filter(sha256=pieces.hash_of(sha256), attempts=0, is_requested=True)
            .exists()
        ):
            request(ItemKind.CHECK, [(sha256, size_bytes)], why=why)
    except DatabaseError, OSError, StorageError:
        logger.exception("the damage to %s could not be recorded", sha256)


def suspects() -> QuerySet[HealingItem]:
    """Return the bodies that are missing here, or may be damaged."""
    return HealingItem.objects.filter(kind__in=(ItemKind.FETCH, ItemKind.CHECK))


def lost_items() -> QuerySet[HealingItem]:
    """Return the queue items of the bodies that count as lost.

    Either no source had the body in `ATTEMPTS_MAX` attempts, or a check could not repair its files.
    """
    is_missing = Q(kind=ItemKind.FETCH, attempts__gte=ATTEMPTS_MAX)
    is_damaged = Q(kind=ItemKind.CHECK, damaged_files__isnull=False)
    return HealingItem.objects.filter(is_missing | is_damaged)


def record_damaged_files(sha256: str, names: Collection[str]) -> None:
    """Record which files of a body are still damaged after a check of all of them."""

    def write() -> None:
        HealingItem.objects.filter(sha256=sha256).update(damaged_files=" ".join(names) or None)
        note_changes([sha256])

    if damaged_files([sha256]) != set(names):
        commit.run(write)


def damaged_files(hashes: Collection[str]) -> set[str]:
    """Return the names of the files of these bodies that are in place, but known to be damaged."""
    pages = (database.fetch_where_in(_DAMAGED, (), some) for some in batches(list(hashes)))
    return {name for page in pages for (names,) in page for name in (names or "").split()}


def running_jobs() -> list[int]:
    """Return the jobs whose items may be carried out, `NO_JOB` first."""
    query = "SELECT id FROM replication_healingjob WHERE state IN"
    found = database.fetch_where_in(query, (), [state.value for state in RUNNABLE_STATES])
    return [NO_JOB, *sorted(row[0] for row in found)]


def due(
    kind: ItemKind, disk: str, limit: int = BATCH_ROWS, jobs: Sequence[int] = ()
) -> list[HealingItem]:
    """Return the most urgent items of a kind and a disk that are due; all have one job."""
    now = clock.utcnow()
    jobs = (jobs or running_jobs()) if database.fetch_one(_HAS_ANY, (kind.value, disk)) else []
    for copies, job in itertools.product(range(COPIES_MAX + 1), jobs):
        if rows := database.fetch_all(_DUE, (kind.value, disk, job, copies, now, limit)):
            fields = (dict(zip(_COLUMNS.split(", "), row, strict=True)) for row in rows)
            return [HealingItem(kind=kind, disk=disk, job=job, **one) for one in fields]
    return []


def fetch_sources() -> list[str]:
    """Return "" and each other `disk` that fetches have, however many those are."""
    found = [""]
    while following := database.fetch_all(_NEXT_SOURCE, (found[-1],))[0][0]:
        found.append(following)
    return found


def assign_disks(disks: Mapping[HealingItem, str]) -> None:
    """Pass items on to the workers of other disks."""
    if rows := [(disk, item.pk, str(item.kind)) for item, disk in disks.items()]:
        commit.run(partial(database.execute_many, _ASSIGN, rows))


def due_times(kinds: Sequence[ItemKind], disks: Sequence[str]) -> dict[tuple[str, str], datetime]:
    """Return when the first item of each kind and disk is due, however many there are."""
    columns = [kind.value for kind in kinds], disks, running_jobs(), range(COPIES_MAX + 1)
    query = _DUE_TIMES.format(*(", ".join(["(%s)"] * len(values)) for values in columns))
    rows = database.fetch_all(query, [value for values in columns for value in values])
    return {(kind, disk): database.to_datetime(moment) for kind, disk, moment in rows if moment}


def finish(items: Collection[HealingItem], counter: str = "") -> None:
    """Remove items that were carried out; the census then looks at their bodies again."""
    keys = [(item.pk, str(item.kind)) for item in items]

    def write() -> None:
        database.execute_many(_NOTE_WITH_JOB, keys)
        database.execute_many(f"DELETE FROM {_ITEM}", keys)  # noqa: S608
        if counter:
            count_work(counter, items)

    if items:
        commit.run(write)


def count_work(counter: str, items: Collection[HealingItem]) -> None:
    """Add items of one job to that job's figures, and to a counter."""
    size_bytes, field = sum(item.size_bytes for item in items), _JOB_FIELDS[counter]
    if counter != MOVED:
        add_to_counter(counter, len(items), size_bytes)
    if job := next(iter(items)).job:
        add_to_job(job, field, len(items), size_bytes)
        _unless_of_disk(job).update(last_error="")


def _unless_of_disk(job: int) -> QuerySet[HealingJob]:
    """The job of a disk takes its progress and its message from what is left on that disk."""
    return HealingJob.objects.filter(pk=job, disk="")


def add_to_counter(name: str, bodies: int, size_bytes: int) -> None:
    """Add to a counter of this node, which outlives its jobs."""
    HealingCount.objects.get_or_create(name=name)
    HealingCount.objects.filter(name=name).update(
        bodies=F("bodies") + bodies, size_bytes=F("size_bytes") + size_bytes
    )


def add_to_job(job: int, figure: str, bodies: int, size_bytes: int) -> None:
    """Add to the `total`, `done`, `moved` or `dropped` of a job."""
    amounts = {f"{figure}_bodies": bodies, f"{figure}_bytes": size_bytes}
    if job != NO_JOB:
        sums = {name: F(name) + amount for name, amount in amounts.items()}
        rows = _unless_of_disk(job) if figure == "done" else HealingJob.objects.filter(pk=job)
        rows.update(**sums, advanced_at=F("advanced_at") if figure == "total" else clock.utcnow())


def postpone(items: Iterable[HealingItem], seconds: float, problem: str = "") -> None:
    """Try items again later, without counting an attempt."""
    moment = clock.utcnow() + timedelta(seconds=seconds)
    _reschedule([(item, moment, item.attempts, problem) for item in items])


def record_failures(problems: Mapping[HealingItem, str], *, gives_up: bool = True) -> None:
    """Count an attempt of each item, and try it again after 1, 2, 4 ... seconds.

    With `gives_up`, it waits after `ATTEMPTS_MAX` for a new copy, a change of the members, or the
    next audit.
    """
    now, rows = clock.utcnow(), []
    for item, problem in problems.items():
        attempts = min(ATTEMPTS_MAX if gives_up else ATTEMPTS_MAX - 1, item.attempts + 1)
        delay = timedelta(seconds=min(RETRY_SECONDS_MAX, 2**item.attempts))
        rows.append((item, NEVER if attempts == ATTEMPTS_MAX else now + delay, attempts, problem))
    _reschedule(rows)


def _reschedule(rows: Sequence[tuple[HealingItem, datetime, int, str]]) -> None:
    errors = {item.job: f"{item.sha256[:16]}…: {text}" for item, _, _, text in rows if text}

    def write() -> None:
        database.execute_many(_POSTPONE, [(*rest, item.pk, str(item.kind)) for item, *rest in rows])
        for job, text in errors.items():
            _unless_of_disk(job).update(last_error=text)

    if rows:
        commit.run(write)

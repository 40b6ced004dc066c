"""The scrub: reads every body of this node, slowly, and compares it with its hash.

`file_scrub` reads the files first. Then come the small bodies, and the rows of the index, which are
compared with their checksums. What is damaged is set aside and fetched again from another node.
"""

from pathlib import Path

from django.conf import settings
from django.db.models.functions import Length

from replication.bodies import body_queue
from replication.bodies.steps import checks
from replication.jobs.turns import Turn
from replication.models import DamagedBody, HealingJob
from replication.repair import index_repair
from replication.repair.anti_entropy import index_sums
from replication.repair.healing import file_scrub
from rs3gw.common import clock, database
from rs3gw.common.slots import Slot
from rs3gw.storage import row_checks
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.disks import blobs, body_locations, body_upkeep, unused_bodies
from rs3gw.storage.disks.body_folders import working_folders
from rs3gw.storage.disks.body_locations import DiskContents
from rs3gw.storage.disks.body_references import is_referenced
from rs3gw.storage.disks.body_upkeep import CheckResult
from rs3gw.storage.models import InlineBody

SMALL = "small:"
ENTRIES = "entries:"
SUMS = "sums:"
MOVED = "moved:"
BODIES_PER_BATCH = 200
SAMPLE_BODIES = 2000
QUARANTINE_RETENTION_SECONDS = 30 * 86_400
# The bodies of some rows of the index that are neither in the database nor counted as files.
_UNCOUNTED = (
    "SELECT sha256 FROM (SELECT sha256 FROM storage_objectversion WHERE id > %s AND id <= %s "
    "UNION SELECT sha256 FROM storage_partreference WHERE version_id > %s AND version_id <= %s) n "
    "WHERE sha256 NOT IN ('', %s) "
    "AND NOT EXISTS (SELECT 1 FROM storage_inlinebody i WHERE i.sha256 = n.sha256) "
    "AND NOT EXISTS (SELECT 1 FROM replication_regionbody r "
    "WHERE r.sha256 = n.sha256 AND r.size_bytes > %s)"
)
# Checks the bodies in storage classes, from a cursor with `MOVED`; returns whether it is done.
check_moved: Slot[[Turn[HealingJob]], bool] = Slot()


def count_totals() -> dict[str, int]:
    kept = [body_locations.contents_of(folder.id) for folder in working_folders()]
    parts = [*kept, _estimate_small_bodies()]
    return {
        "total_bodies": sum(part.bodies for part in parts),
        "total_bytes": sum(part.size_bytes for part in parts),
    }


def _estimate_small_bodies() -> DiskContents:
    """Hashes are spread evenly, so the first ones tell how many there are."""
    rows = InlineBody.objects.order_by("sha256").values_list("sha256", Length("data"))
    sample, factor = list(rows[:SAMPLE_BODIES]), 1.0
    if len(sample) == SAMPLE_BODIES and is_hash(sample[-1][0]):
        factor = 16**6 / (int(sample[-1][0][:6], 16) + 1)
    return DiskContents(round(factor * len(sample)), round(factor * sum(n for _, n in sample)))


def is_due(job: HealingJob) -> bool:
    """The node leaves the files to the workers of its disks."""
    return not file_scrub.unread_disks(job)


def run_scrub(turn: Turn[HealingJob], *, tranquility: float | None = None) -> None:
    """Read until the turn ends: first files, then small bodies, then the rows of the index.

    Files that are left are read without pauses or a time limit. After them, the scrub pauses
    `tranquility` times as long as it works; None uses `RS3GW_SCRUB_TRANQUILITY`.
    """
    pause = float(settings.RS3GW_SCRUB_TRANQUILITY) if tranquility is None else tranquility
    job = turn.job
    if file_scrub.is_under_way(job):
        file_scrub.read_all(job)
        if file_scrub.unread_disks(job):
            return
        job.cursor = SMALL
    bodies, size_bytes = job.done_bodies, job.done_bytes
    try:
        is_done = _run_local_phases(turn, pause)
    finally:
        body_queue.add_to_counter("scrubbed", job.done_bodies - bodies, job.done_bytes - size_bytes)
    if is_done and check_moved(turn):
        _purge_quarantine()
        job.total_bodies, job.total_bytes = job.done_bodies, job.done_bytes
        turn.finish()


def _run_local_phases(turn: Turn[HealingJob], tranquility: float) -> bool:
    """Run the phase that the cursor names, and the later ones; return whether all are done."""
    phases = {SMALL: _scrub_inline_bodies, ENTRIES: _scrub_index, SUMS: _recount_sums}
    while (prefix := turn.job.cursor.partition(":")[0] + ":") != MOVED:
        if not phases[prefix](turn, tranquility):
            return False
    return True


def _scrub_inline_bodies(turn: Turn[HealingJob], tranquility: float) -> bool:
    while turn.should_continue():
        names = body_upkeep.inline_names_after(
            turn.job.cursor.removeprefix(SMALL), BODIES_PER_BATCH
        )
        if not names:
            turn.job.cursor = ENTRIES
            return True
        # A pause costs several times as much as checking a small body, so a batch shares one.
        began_at = clock.monotonic()
        for sha256 in names:
            _count(turn, sha256, body_upkeep.verify_inline(sha256))
            turn.job.cursor = SMALL + sha256
        body_queue.note_changes(name for name in names if not is_referenced(name))
        _rest(turn, began_at, tranquility)
    return False


def _scrub_index(turn: Turn[HealingJob], tranquility: float) -> bool:
    """Compare the rows of the index with their sums; return whether all were read."""
    while turn.should_continue():
        began_at = clock.monotonic()
        after = int(turn.job.cursor.removeprefix(ENTRIES) or 0)
        last, damaged = row_checks.check_next_rows(after)
        if not last:
            turn.job.cursor = f"{SUMS}0:0"
            return True
        if damaged:
            index_repair.repair_rows(*damaged)
            turn.job.damaged_bodies += len(damaged)
        # No trigger notices a small body that the database has lost.
        bounds = after, last, after, last, blobs.EMPTY_SHA256, settings.RS3GW_INLINE_BODY_MAX_BYTES
        uncounted = database.fetch_all(_UNCOUNTED, bounds)
        body_queue.note_changes(row[0] for row in uncounted if isinstance(row[0], str))
        turn.job.cursor = f"{ENTRIES}{last}"
        _rest(turn, began_at, tranquility)
    return False


def _recount_sums(turn: Turn[HealingJob], tranquility: float) -> bool:
    """Recount the sums of the index, so that comparisons see rows that the disk has lost."""
    while turn.should_continue():
        began_at = clock.monotonic()
        actor, span = map(int, turn.job.cursor.removeprefix(SUMS).split(":"))
        following, _ = index_sums.recount((actor, span))
        if following is None:
            turn.job.cursor = f"{MOVED}0"
            return True
        turn.job.cursor = f"{SUMS}{following[0]}:{following[1]}"
        _rest(turn, began_at, tranquility)
    return False


def _rest(turn: Turn[HealingJob], began_at: float, tranquility: float) -> None:
    turn.sleep(file_scrub.pause_for(turn.job, clock.monotonic() - began_at, tranquility, 1.0))


def _count(turn: Turn[HealingJob], sha256: str, reading: CheckResult | None) -> None:
    if reading is not None:
        turn.job.done_bodies += 1
        turn.job.done_bytes += reading.size_bytes
        if reading.problem and checks.quarantine(sha256, reading):
            turn.job.damaged_bodies += 1


def _purge_quarantine() -> None:
    """Delete damaged bodies that were set aside long ago and repaired, or that no object needs."""
    cutoff = clock.from_ms(clock.now_ms() - QUARANTINE_RETENTION_SECONDS * 1000)
    for row in DamagedBody.objects.filter(found_at__lt=cutoff):
        # An object may have come to need it since, or the index may not know its object.
        is_last_copy = unused_bodies.must_stay(row.sha256) and not blobs.is_on_disk(row.sha256)
        if row.repaired_at is not None or not (row.is_needed or is_last_copy):
            body_upkeep.delete_from_quarantine(Path(row.path).name)
            row.delete()

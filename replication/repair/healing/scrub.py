"""The scrub: reads every body of this node, slowly, and compares it with its hash.

A damaged body is moved into quarantine, recorded, and fetched again from another node. Rows of the
index are compared with their checksums.
"""

import itertools
import logging
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from django.conf import settings
from django.db.models import Count, Sum
from django.db.models.functions import Length

from replication.bodies import body_queue
from replication.bodies.steps import checks
from replication.jobs.turns import POLL_SECONDS, Turn
from replication.models import DamagedBody, HealingJob
from replication.repair import index_repair
from replication.repair.anti_entropy import index_sums
from replication.repair.core.healing_schedule import pause_seconds
from rs3gw.common import clock
from rs3gw.common.slots import Slot
from rs3gw.storage import row_checks
from rs3gw.storage.disks import blobs, body_locations, body_upkeep, disk_list, unused_bodies
from rs3gw.storage.disks.body_upkeep import CheckResult
from rs3gw.storage.models import InlineBody

logger = logging.getLogger(__name__)
FILES = "file:"
SMALL = "small:"
ENTRIES = "entries:"
SUMS = "sums:"
MOVED = "moved:"
BODIES_PER_BATCH = 200
FILES_PER_DISK = 4
PATH_CHARS_MAX = 255
QUARANTINE_RETENTION_SECONDS = 30 * 86_400
# Checks the bodies in storage classes, from a cursor with `MOVED`; returns whether it is done.
check_moved: Slot[[Turn[HealingJob]], bool] = Slot()


def count_totals() -> dict[str, int]:
    bodies, size_bytes = body_upkeep.count_files()
    small = InlineBody.objects.aggregate(count=Count("pk"), size=Sum(Length("data")))
    return {
        "total_bodies": bodies + small["count"],
        "total_bytes": size_bytes + int(small["size"] or 0),
    }


def run_scrub(turn: Turn[HealingJob], *, tranquility: float | None = None) -> None:
    """Read until the turn ends: first files, then small bodies, then the rows of the index.

    The scrub pauses `tranquility` times as long as it works; None uses `RS3GW_SCRUB_TRANQUILITY`.
    """
    pause = float(settings.RS3GW_SCRUB_TRANQUILITY) if tranquility is None else tranquility
    job = turn.job
    bodies, size_bytes = job.done_bodies, job.done_bytes
    try:
        is_done = _run_local_phases(turn, pause)
    finally:
        body_queue.add_to_counter("scrubbed", job.done_bodies - bodies, job.done_bytes - size_bytes)
    if is_done and check_moved(turn):
        _purge_quarantine()
        turn.finish()


def _run_local_phases(turn: Turn[HealingJob], tranquility: float) -> bool:
    """Run the phase that the cursor names, and the later ones; return whether all are done."""
    phases = {SMALL: _scrub_inline_bodies, ENTRIES: _scrub_index, SUMS: _recount_sums}
    while (prefix := turn.job.cursor.partition(":")[0] + ":") != MOVED:
        if not phases.get(prefix, _scrub_files)(turn, tranquility):
            return False
    return True


def _scrub_files(turn: Turn[HealingJob], tranquility: float) -> bool:
    """Read the files after the cursor; return whether all were read."""
    names = body_upkeep.file_names_after(turn.job.cursor.removeprefix(FILES))
    disks = len(disk_list.all_disks())
    while batch := list(itertools.islice(names, max(1, disks * FILES_PER_DISK))):
        if not turn.should_continue():
            return False
        if disks:
            _scrub_side_by_side(turn, batch, tranquility)
        else:
            _scrub_file(turn, batch[0], tranquility)
        turn.job.cursor = FILES + batch[-1]
    turn.job.cursor = SMALL
    return True


def _scrub_side_by_side(turn: Turn[HealingJob], names: Sequence[str], tranquility: float) -> None:
    """Read files with one thread for each disk, then pause."""
    began_at, folders = clock.monotonic(), {name: body_locations.locate(name) for name in names}

    def verify_all(folder_id: str) -> dict[str, CheckResult | None]:
        on_disk = [name for name in names if folders[name].id == folder_id]
        return {name: body_upkeep.verify_in_folder(folders[name], name) for name in on_disk}

    folder_ids = {folder.id for folder in folders.values()}
    with ThreadPoolExecutor(len(folder_ids), thread_name_prefix="scrub") as pool:
        reads = [pool.submit(verify_all, folder_id) for folder_id in folder_ids]
        while wait(reads, POLL_SECONDS).not_done:
            turn.save()
    for read in reads:
        for sha256, reading in read.result().items():
            _count(turn, sha256, reading)
    turn.sleep(pause_seconds(clock.monotonic() - began_at, tranquility))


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
        turn.sleep(pause_seconds(clock.monotonic() - began_at, tranquility))
    return False


def _scrub_index(turn: Turn[HealingJob], tranquility: float) -> bool:
    """Compare the rows of the index with their sums; return whether all were read."""
    while turn.should_continue():
        began_at = clock.monotonic()
        last, damaged = row_checks.check_next_rows(int(turn.job.cursor.removeprefix(ENTRIES) or 0))
        if not last:
            turn.job.cursor = f"{SUMS}0:0"
            return True
        if damaged:
            index_repair.repair_rows(*damaged)
            turn.job.damaged_bodies += len(damaged)
        turn.job.cursor = f"{ENTRIES}{last}"
        turn.sleep(pause_seconds(clock.monotonic() - began_at, tranquility))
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
        turn.sleep(pause_seconds(clock.monotonic() - began_at, tranquility))
    return False


def _scrub_file(turn: Turn[HealingJob], sha256: str, tranquility: float) -> None:
    """Verify a file and quarantine it if it is damaged, then pause."""
    began_at = clock.monotonic()
    _count(turn, sha256, body_upkeep.verify_file(sha256))
    turn.sleep(pause_seconds(clock.monotonic() - began_at, tranquility))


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

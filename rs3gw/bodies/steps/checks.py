"""Checks the files of bodies that may be damaged or missing, and quarantines damaged files.

A *body* is the stored bytes of an object, named by their SHA-256. A body with a *check* item in the
repair queue is called a *suspect*.
"""

import logging
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from django.conf import settings
from django.db.models import F

from replication.models import DamagedBody, HealingItem, HealingJob, ItemKind, RegionBody
from rs3gw.bodies import body_queue, body_requests, indexed_sizes, outside_copies
from rs3gw.bodies.sources import piece_places, piece_reads
from rs3gw.bodies.steps import file_proofs, piece_making
from rs3gw.common import clock, stopping
from rs3gw.storage import commit
from rs3gw.storage.core import pieces
from rs3gw.storage.disks import body_locations, body_upkeep, unknown_files
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.disks.body_references import is_referenced
from rs3gw.storage.disks.body_upkeep import CheckResult
from rs3gw.storage.disks.disk_threads import DiskTimeout
from rs3gw.storage.errors import BodyStoreDown, StorageError

logger = logging.getLogger(__name__)
PATH_CHARS_MAX = 255
RETRY_SECONDS = 15.0
MISPLACED = "it was not where the table said"
NO_ANSWER = "the disk or store that has it does not answer"


def read(items: Sequence[HealingItem]) -> None:
    """Compare bodies with their hashes."""
    for index, item in enumerate(items):
        if stopping.is_stopping():
            return
        try:
            problem = _check_files(item)
        except DiskTimeout, BodyStoreDown:
            body_queue.postpone(items[index:], RETRY_SECONDS, NO_ANSWER)
            return
        except OSError as error:
            problem = f"it cannot be checked: {error.strerror}"
        if problem and is_referenced(item.sha256):
            body_queue.record_failures({item: problem})
        else:
            body_queue.finish([item])


def _check_files(item: HealingItem) -> str:
    """Check all files of a body on this node; return why it is still a suspect, if it is."""
    problems = {name: _check(name, item) for name in _files_of(item)}
    damaged = [name for name, problem in problems.items() if problem not in ("", MISPLACED)]
    body_queue.record_damaged_files(item.sha256, damaged)
    return max(problems.values())


def _files_of(item: HealingItem) -> list[str]:
    files, working = body_locations.file_names([item.sha256]), body_locations.working_ids()
    names = [name for name, disk in files.get(item.sha256, {}).items() if disk in working]
    return names or [item.sha256]


def _check(name: str, item: HealingItem) -> str:
    """Return why a file stays a suspect, if it does."""
    file, inline = body_upkeep.verify_file(name), body_upkeep.verify_inline(name)
    if file and not file.problem and pieces.is_coded(name):
        body = item.sha256, _body_size(name, item.size_bytes)
        if file_proofs.is_miscoded(body, pieces.piece_of(name)):
            file = replace(file, problem="it is not the piece that its body gives")
    for reading in (file, inline):
        if reading and reading.problem:
            return "" if quarantine(name, reading) or _rewrite(name, item) else reading.problem
    if inline and not file:
        return ""
    if body_locations.confirm(name) is not None:
        return "" if file else MISPLACED
    if is_referenced(name):
        body_queue.request(ItemKind.FETCH, [(name, item.size_bytes)])
    return ""


def _body_size(name: str, guessed_bytes: int) -> int:
    """The index does not know the size of a body that is only kept, and a piece has another."""
    sha256 = pieces.hash_of(name)
    counted = RegionBody.objects.filter(pk=sha256).values_list("size_bytes", flat=True)
    return indexed_sizes.read([sha256]).get(sha256) or counted.first() or guessed_bytes


def _rewrite(name: str, item: HealingItem) -> bool:
    if not pieces.is_coded(name):
        return False
    body = item.sha256, _body_size(name, item.size_bytes)
    with suppress(StorageError):
        piece_making.rewrite(body, pieces.piece_of(name))
        return True
    return False


def stat(items: Sequence[HealingItem]) -> None:
    """Ask a disk for files, and count those that are missing or have a wrong size as damaged."""
    indexed_sizes.correct(items)
    # A file that was unused and has an object again gets such a check. Note now that the file is
    # known, because its object may be deleted the next moment.
    unknown_files.forget_referenced_among([item.sha256 for item in items])
    asked, damaged = 0, 0
    try:
        while asked < len(items) and not stopping.is_stopping():
            damaged += max(_is_amiss(name, items[asked]) for name in _files_of(items[asked]))
            asked += 1
    except DiskTimeout, BodyStoreDown:
        body_queue.postpone(items[asked:], RETRY_SECONDS, NO_ANSWER)

    def write() -> None:
        job = HealingJob.objects.filter(pk=items[0].job)
        job.update(damaged_bodies=F("damaged_bodies") + damaged)
        body_queue.finish(items[:asked])

    commit.run(write)


def _is_amiss(name: str, item: HealingItem) -> bool:
    right_bytes, problem = pieces.stripes_of(name, item.size_bytes).file_bytes, ""
    try:
        size_bytes = body_locations.confirm(name, searches=False)
    except DiskTimeout:
        raise
    except OSError as error:
        problem = f"its file cannot be read: {error.strerror}"
    else:
        if size_bytes is None:
            # The census fetches it, because its row has gone.
            return not body_locations.row_of(name)[0] and is_referenced(name)
        if size_bytes != right_bytes:
            problem = f"it has {size_bytes} bytes instead of {right_bytes}"
    if not problem or item.disk not in body_locations.working_ids():
        return False
    body_queue.report_damage(name, item.size_bytes, problem)
    return True


def quarantine(name: str, reading: CheckResult) -> bool:
    """Move a damaged file into quarantine, record it, and queue the fetch of a good copy.

    Returns False if the body was replaced or deleted in the meantime, and if the disk failed to
    read the only copy: it may succeed later.
    """
    sha256 = pieces.hash_of(name)
    body = sha256, _body_size(name, reading.size_bytes)
    # The other blocks of a damaged piece are still of use.
    may_be_needed = not reading.is_certain or (pieces.is_coded(name) and is_referenced(name))
    if may_be_needed and not _is_readable_without(name, body):
        logger.error(
            "keeping the body %s because no other node has it: %s", sha256, reading.problem
        )
        return False
    if reading.inode:
        path = body_upkeep.quarantine_file(name, inode=reading.inode, now_ms=clock.now_ms())
    else:
        path = body_upkeep.quarantine_inline(sha256, now_ms=clock.now_ms())
    if path is None:
        return False
    is_needed = is_referenced(sha256)

    def write() -> None:
        if not reading.inode:
            body_upkeep.delete_inline(sha256)
        DamagedBody.objects.create(
            sha256=sha256,
            path=str(path).removeprefix(f"{settings.RS3GW_DATA_DIR}/")[-PATH_CHARS_MAX:],
            size_bytes=reading.size_bytes,
            reason=reading.problem,
            is_needed=is_needed,
            found_at=clock.utcnow(),
        )
        body_queue.add_to_counter("damaged", 1, reading.size_bytes)
        if is_needed:
            body_queue.request(ItemKind.FETCH, [body], why=reading.problem)

    commit.run(write)
    return True


def _is_readable_without(name: str, body: Body) -> bool:
    own = body_locations.search_pieces(body[0])
    own.pop(pieces.piece_of(name), None)
    others = piece_places.in_folders(own) + piece_places.by_census(body[0])
    # Only wholly intact ones count: their nodes may be putting the others away just now.
    if pieces.are_enough(one.piece for one in others if piece_reads.is_intact(body, one)):
        return True
    answers = body_requests.fetch_inventories(body_requests.reachable_peers(), [body])
    return any(one.present for one in answers.values()) or bool(outside_copies.find([body]))

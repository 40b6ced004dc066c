"""Looks at bodies that may be damaged or missing, and puts damaged ones into quarantine."""

import logging
from collections.abc import Sequence

from django.conf import settings
from django.db.models import F

from replication.bodies import body_queue, body_requests, indexed_sizes, outside_copies
from replication.models import DamagedBody, HealingItem, HealingJob, ItemKind
from rs3gw.common import clock, stopping
from rs3gw.storage import commit
from rs3gw.storage.disks import body_locations, body_upkeep
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.disks.body_references import is_referenced
from rs3gw.storage.disks.body_upkeep import CheckResult
from rs3gw.storage.disks.disk_threads import DiskTimeout
from rs3gw.storage.errors import BodyStoreDown

logger = logging.getLogger(__name__)
PATH_CHARS_MAX = 255
RETRY_SECONDS = 15.0
NO_ANSWER = "the disk or store that has it does not answer"


def read(items: Sequence[HealingItem]) -> None:
    """Compare bodies with their hashes."""
    for index, item in enumerate(items):
        if stopping.is_stopping():
            return
        try:
            problem = _check(item)
        except (DiskTimeout, BodyStoreDown):
            body_queue.postpone(items[index:], RETRY_SECONDS, NO_ANSWER)
            return
        except OSError as error:
            problem = f"it cannot be checked: {error.strerror}"
        if problem and is_referenced(item.sha256):
            body_queue.record_failures({item: problem})
        else:
            body_queue.finish([item])


def _check(item: HealingItem) -> str:
    """Return why the body stays a suspect, if it does."""
    name = item.sha256
    file, inline = body_upkeep.verify_file(name), body_upkeep.verify_inline(name)
    for reading in (file, inline):
        if reading and reading.problem:
            return "" if quarantine(name, reading) else reading.problem
    if inline and not file:
        return ""
    if body_locations.confirm(name) is not None:
        return "" if file else "it was not where the table said"
    if is_referenced(name):
        body_queue.request(ItemKind.FETCH, [(name, item.size_bytes)])
    return ""


def stat(items: Sequence[HealingItem]) -> None:
    """Ask a disk for files, and count those that are missing or have a wrong size as damaged."""
    indexed_sizes.correct(items)
    asked, damaged = 0, 0
    try:
        while asked < len(items) and not stopping.is_stopping():
            damaged += _is_amiss(items[asked])
            asked += 1
    except (DiskTimeout, BodyStoreDown):
        body_queue.postpone(items[asked:], RETRY_SECONDS, NO_ANSWER)

    def write() -> None:
        job = HealingJob.objects.filter(pk=items[0].job)
        job.update(damaged_bodies=F("damaged_bodies") + damaged)
        body_queue.finish(items[:asked])

    commit.run(write)


def _is_amiss(item: HealingItem) -> bool:
    name, problem = item.sha256, ""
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
        if size_bytes != item.size_bytes:
            problem = f"it has {size_bytes} bytes instead of {item.size_bytes}"
    if not problem or item.disk not in body_locations.working_ids():
        return False
    body_queue.report_damage(name, item.size_bytes, problem)
    return True


def quarantine(sha256: str, reading: CheckResult) -> bool:
    """Move a damaged body into quarantine, record it, and queue the fetch of a good copy.

    Returns False if the body was replaced or deleted in the meantime, and if the disk failed to
    read the only copy: it may succeed later.
    """
    body = sha256, indexed_sizes.read([sha256]).get(sha256, reading.size_bytes)
    if not reading.is_certain and not _has_remote_copy(body):
        logger.error(
            "keeping the body %s because no other node has it: %s", sha256, reading.problem
        )
        return False
    if reading.inode:
        path = body_upkeep.quarantine_file(sha256, inode=reading.inode, now_ms=clock.now_ms())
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


def _has_remote_copy(body: Body) -> bool:
    answers = body_requests.fetch_inventories(body_requests.reachable_peers(), [body])
    return any(one.present for one in answers.values()) or bool(outside_copies.find([body]))

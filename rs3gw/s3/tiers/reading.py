"""Reads moved bodies: for clients, other nodes and regions, the scrub and backups."""

import logging
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING

from replication.jobs.turns import Turn
from replication.models import HealingJob, ItemKind, StorageClass
from replication.repair.healing import scrub_budget
from replication.repair.healing.scrub import MOVED
from rs3gw.bodies import body_queue, tiered_bodies
from rs3gw.bodies.body_holders import current_plan, holder_ids
from rs3gw.common import identity
from rs3gw.s3.tiers import moved_versions
from rs3gw.s3.tiers.classes import open_store
from rs3gw.s3.tiers.core.blocks import DamagedCopy
from rs3gw.s3.tiers.core.copies import Copy
from rs3gw.s3.tiers.errors import EndpointFailed
from rs3gw.storage.disks import blobs
from rs3gw.storage.errors import BodyLost

if TYPE_CHECKING:
    from rs3gw.s3.tiers.store import EndpointStore

logger = logging.getLogger(__name__)


def read_moved_body(sha256: str, size_bytes: int, start: int, length: int) -> Iterator[bytes]:
    """Yield a checked range; nothing if there is no copy. If one fails, the next one goes on.

    Raises:
        EndpointFailed: An endpoint that may have the body is unreachable.
        BodyLost: All copies are missing or damaged.
    """
    dot = tiered_bodies.find_tiered_version(sha256) or (0, 0)
    mark, failure, damage = tiered_bodies.tier_mark(*dot), None, ""
    for tier in sorted(StorageClass.objects.all(), key=lambda tier: tier.uid != mark.uid):
        known = [Copy(sha256, *dot, mark.move)] if tier.uid == mark.uid else []
        try:
            store = open_store(tier)
            for copy in _candidate_copies(store, sha256, known):
                try:
                    for chunk in store.read(copy, size_bytes, start, length):
                        start, length = start + len(chunk), length - len(chunk)
                        yield chunk
                except DamagedCopy as error:
                    damage = f"{tier.bucket}/{tier.folder}{copy} at {tier.endpoint}: {error}"
                else:
                    return
        except EndpointFailed as error:
            logger.warning("the storage class %s cannot be read: %s", tier, error.reason)
            failure = error
    if failure is not None:
        raise failure
    if damage:
        if not body_queue.suspects().filter(sha256=sha256).exists():
            body_queue.report_damage(sha256, size_bytes, damage)
        raise BodyLost("The bytes of this object are missing or damaged in its storage class.")


def _candidate_copies(store: EndpointStore, sha256: str, known: list[Copy]) -> Iterator[Copy]:
    """Yield the known copy, then all others: this node may not have received the last move."""
    yield from known
    yield from (copy for copy in store.page(sha256=sha256)[0] if copy not in known)


def scrub(turn: Turn[HealingJob], may_read: Callable[[], bool]) -> bool:
    """Check that this node's share of the copies exists; return whether all were checked."""
    tiers, this_node = StorageClass.objects.in_bulk(), identity.load().node_id
    if not tiers:
        return True
    for position, entry, mark, _ in moved_versions.iter_moved_versions(
        int(turn.job.cursor.removeprefix(MOVED))
    ):
        if not may_read():
            return False
        scrub_budget.use(turn.job, scrub_budget.DATABASE, 1)
        try:
            for copy, size_bytes in moved_versions.copies_made_by_move(entry, mark.move).items():
                if mark.uid not in tiers:
                    break
                is_ours = holder_ids(copy.sha256)[:1] == [this_node]
                is_gone = is_ours and not open_store(tiers[mark.uid]).has(copy, size_bytes)
                turn.job.damaged_bodies += is_gone
                if is_gone or body_queue.suspects().filter(sha256=copy.sha256).exists():
                    # Healing looks for another copy, and reports the object if there is none.
                    why = f"{entry.key} is missing in {mark.name}"
                    logger.error("the body %s needs repair: %s", copy.sha256, why)
                    body_queue.request(ItemKind.FETCH, [(copy.sha256, size_bytes)], why=why)
        except EndpointFailed as error:
            turn.set_error(f"{tiers.pop(mark.uid)} was not checked: {error.reason}")
        turn.job.cursor = f"{MOVED}{position}"
    return True


def bodies_for_backup() -> Iterator[tuple[str, Iterator[bytes]]]:
    """Yield the moved bodies that this node would have on its disk, with their bytes."""
    node_id, seen = identity.load().node_id, set()
    has_pieces = current_plan().protection is not None
    for _, entry, _, _ in moved_versions.iter_moved_versions():
        for sha256, size_bytes in entry.bodies():
            if (
                sha256 not in seen
                and node_id in holder_ids(sha256)
                and not blobs.is_on_disk(sha256)
                and not (has_pieces and tiered_bodies.is_needed_on_disk(sha256))
            ):
                seen.add(sha256)
                yield sha256, _read_unless_lost(sha256, size_bytes)


def _read_unless_lost(sha256: str, size_bytes: int) -> Iterator[bytes]:
    # The backup counts a body that ends early as damaged, and goes on.
    with suppress(BodyLost):
        yield from read_moved_body(sha256, size_bytes, 0, size_bytes)

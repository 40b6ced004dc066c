"""Checks every body that the index names: is it missing here, damaged, or on the wrong node?

The walk goes from the newest row of the index to the oldest, so that new objects do not lengthen
it: lanes bring those. A rebuild walks twice, first for bodies with one copy or none.
"""

from collections.abc import Sequence

from django.conf import settings
from django.db.models import Sum

from replication.bodies import body_reads
from replication.bodies.body_holders import holder_ids
from replication.bodies.core.body_placement import BodyAction, decide_body_action
from replication.jobs.turns import Turn
from replication.models import HealingJob, ItemKind, JobKind
from replication.repair.healing import fetch_and_rebalance
from rs3gw.common import database, identity
from rs3gw.storage import rows
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks import blobs
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.models import ObjectState, ObjectVersion, PartReference

PAGE_ROWS = 500
BODIES_PER_BATCH = 500
ITEMS_AHEAD_MAX = 2000
_PAGE = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    "WHERE id < %s AND state = 'live' ORDER BY id DESC LIMIT %s"
)
_END = 2**62


def estimate_totals(kind: str) -> dict[str, int]:
    """Return roughly how many bodies and bytes a walk of this kind checks."""
    live = ObjectVersion.objects.filter(state=ObjectState.LIVE)
    rounds = 2 if kind == JobKind.REBUILD else 1
    single = live.exclude(sha256="").count()
    size_bytes = int(live.aggregate(total=Sum("size_bytes"))["total"] or 0)
    return {
        "total_bodies": rounds * (single + PartReference.objects.count()),
        "total_bytes": rounds * size_bytes,
    }


def check_all(turn: Turn[HealingJob]) -> None:
    job = turn.job
    last_phase = 1 if job.kind == JobKind.REBUILD else 0
    while turn.should_continue():
        if fetch_and_rebalance.pending_fetches().count() >= ITEMS_AHEAD_MAX:
            fetch_and_rebalance.fetch_missing(turn)
            if fetch_and_rebalance.pending_fetches().count() >= ITEMS_AHEAD_MAX:
                return
            continue
        if _check_page(turn, is_urgent=job.phase < last_phase):
            continue
        fetch_and_rebalance.fetch_missing(turn)
        if fetch_and_rebalance.pending_fetches().exists():
            # The job waits for their next attempts, and shows why they failed.
            return
        if job.phase >= last_phase:
            turn.finish(_lost_objects_message())
            return
        job.phase, job.cursor = job.phase + 1, ""
        turn.save()


def fetch_known_missing(turn: Turn[HealingJob]) -> None:
    """Fetch the bodies that were recorded as missing, without a walk."""
    before = fetch_and_rebalance.pending_fetches().count()
    fetch_and_rebalance.fetch_missing(turn)
    left = fetch_and_rebalance.pending_fetches().count()
    turn.job.done_bodies += max(0, before - left)
    if turn.should_continue() and not left:
        turn.finish(_lost_objects_message())


def _lost_objects_message() -> str:
    count = fetch_and_rebalance.lost_body_count()
    return f"Objects without a copy on any reachable node: {count}." if count else ""


def next_page(job: HealingJob) -> list[Entry]:
    before = int(job.cursor or _END)
    return rows.intact_entries(database.fetch_all(_PAGE, (before, PAGE_ROWS)))


def advance_cursor(turn: Turn[HealingJob], page: Sequence[Entry]) -> None:
    """Move the job's cursor behind a page, and count its bodies."""
    named = [body for entry in page for body in entry.bodies()]
    turn.job.cursor = str(page[-1].row_id)
    turn.job.done_bodies += len(named)
    turn.job.done_bytes += sum(size_bytes for _, size_bytes in named)
    turn.save()


def _check_page(turn: Turn[HealingJob], *, is_urgent: bool) -> bool:
    """Check the bodies of the next rows; return False when there are none."""
    page = next_page(turn.job)
    if not page:
        return False
    wanted = list(dict(body for entry in page for body in _bodies_stored_on_nodes(entry)).items())
    for start in range(0, len(wanted), BODIES_PER_BATCH):
        _check_bodies(turn, wanted[start : start + BODIES_PER_BATCH], is_urgent=is_urgent)
    if not turn.is_halted():
        advance_cursor(turn, page)
    return True


def _bodies_stored_on_nodes(entry: Entry) -> list[Body]:
    """Return the bodies that the nodes keep for a version: only small ones if it was moved."""
    return [
        body for body in entry.bodies() if not entry.headers.tier or body_reads.is_inline(body[1])
    ]


def _check_bodies(turn: Turn[HealingJob], named: Sequence[Body], *, is_urgent: bool) -> None:
    verdicts = [(body, required_action(*body)) for body in named]
    missing = [body for body, verdict in verdicts if verdict == BodyAction.FETCH]
    if missing:
        fetch_and_rebalance.queue_missing(missing, is_urgent=is_urgent)
    suspects = [(*body, 0) for body, verdict in verdicts if verdict == BodyAction.CHECK]
    body_reads.queue_for_healing(ItemKind.CHECK, suspects, why="it has the wrong size")
    misplaced = [body for body, verdict in verdicts if verdict == BodyAction.OFFER]
    if misplaced and not is_urgent:
        fetch_and_rebalance.move_misplaced(turn, misplaced)


def required_action(sha256: str, size_bytes: int) -> BodyAction:
    """Return the action required for a body that the index references."""
    if sha256 == blobs.EMPTY_SHA256:
        return BodyAction.KEEP
    own = identity.load().node_id
    if body_reads.is_inline(size_bytes):
        # Every node has the small bodies, in its database.
        inline = rows.read_inline(sha256)
        stored_bytes = blobs.stored_bytes(sha256) if inline is None else len(inline)
        return decide_body_action(
            own=own, holder_ids=[own], stored_bytes=stored_bytes, size_bytes=size_bytes
        )
    stored_bytes = blobs.stored_bytes(sha256)
    if stored_bytes is None and settings.RS3GW_INLINE_BODY_MAX_BYTES:
        inline = rows.read_inline(sha256)
        if inline is not None and len(inline) == size_bytes:
            return BodyAction.KEEP
    return decide_body_action(
        own=own, holder_ids=holder_ids(sha256), stored_bytes=stored_bytes, size_bytes=size_bytes
    )

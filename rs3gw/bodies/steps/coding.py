"""The worker that computes this node's missing files of a body, where no node can send them.

A *body* is the stored bytes of an object. The region keeps it as whole copies, or as the *pieces*
of an erasure code, of which any `k` restore it. A missing file is a *fetch* item in the repair
queue. `fetches` copies a whole body from another node where that is enough, and assigns the other
items to this worker. The worker has `piece_making` read the body and write the missing pieces or
copies.

The files of the body's old form, such as the whole copies of a body that now has pieces, are
deleted later, by *drop* items. An item may belong to a *job*, a long task such as the rebuild of a
disk. The items of new writes have the job `NO_JOB`.

A `Decision` compares the files that a body has (`present`) with those that it should have
(`wanted`). Its `to_make` lists the files that this node lacks, and its `spare` lists the files of
this node that can be dropped afterwards.
"""

from bisect import bisect
from collections.abc import Callable, Collection, Sequence
from datetime import timedelta
from functools import partial
from itertools import accumulate

from cluster.rpc import peer_threads
from replication.models import HealingItem, ItemKind
from rs3gw.bodies import body_queue, indexed_sizes, member_room
from rs3gw.bodies.census import body_states
from rs3gw.bodies.core.body_facts import RegionState
from rs3gw.bodies.core.body_steps import Decision
from rs3gw.bodies.steps import piece_making
from rs3gw.bodies.steps.batch_pacing import Batch, first_to_prove
from rs3gw.bodies.steps.body_locks import body_locks
from rs3gw.bodies.transfers.body_transfers import Paced
from rs3gw.common import clock
from rs3gw.storage.core.pieces import WHOLE

# This name stands in the column `disk` of the queue items that belong to this worker.
WORKER = "coding"
# A new body that has waited this long for its pieces is overdue; see `has_overdue_writes`.
OVERDUE_SECONDS = 30.0
# A job pauses while this many bodies, or bytes, still have old files that wait to be dropped.
UNDROPPED_BODIES_MAX, UNDROPPED_BYTES_MAX = 4000, 4 * 2**30
# Those bytes are also limited to this fraction of the node's free space. New files take up to three
# times the size of their bodies, and clients need the rest.
UNDROPPED_ROOM_SHARE = 0.125
# How long such a pause lasts, before the worker looks again.
DROP_WAIT_SECONDS = 1.0


def is_needed(decision: Decision, region: RegionState) -> bool:
    """Return whether this worker must make a body's missing files, and a plain fetch will not do.

    A plain fetch copies a whole body from another node. That is enough in three cases:

    - No node has, or is to get, anything but one whole copy (`is_plain`).
    - No readable copy is known, so nothing can be computed. The fetch searches all sources.
    - This node has no file of the body yet, needs just one whole copy, and a running node has one.
    """
    if decision.wanted.is_plain or not decision.present.live_copies:
        return False
    is_only_copy = not decision.body.files and decision.to_make == [WHOLE]
    return not (is_only_copy and decision.body.nodes & region.up)


def next_items(turn: int) -> list[HealingItem]:
    """Return the next batch of queue items for this worker.

    Every second turn takes the items of one job, and these turns go round the jobs. So new writes
    need not wait until a long job has ended.

    Args:
        turn: A counter that the caller raises by one with each call.
    """
    jobs = body_queue.running_jobs()
    due = partial(body_queue.due, ItemKind.FETCH, WORKER)
    if turn % 2 == 1:
        job = jobs[turn // 2 % len(jobs)]
        if items := due(jobs=[job]):
            return items
    return due()


def has_overdue_writes() -> bool:
    """Return whether new bodies have waited so long that coding stops giving way to clients."""
    return HealingItem.objects.filter(
        kind=ItemKind.FETCH,
        disk=WORKER,
        job=body_queue.NO_JOB,
        # This range covers every count of copies that the queue stores.
        live_copies__in=range(body_queue.COPIES_MAX + 1),
        next_attempt_at__lt=clock.utcnow() - timedelta(seconds=OVERDUE_SECONDS),
    ).exists()


def _waits_for_drops(job: int, decisions: Collection[Decision]) -> bool:
    """Return whether a job must pause, because too many of its old files wait to be deleted.

    Coding frees no room until the old copies are dropped, so it must not run far ahead of the
    drops.
    """
    drops = HealingItem.objects.filter(kind=ItemKind.DROP, attempts=0, job=job).order_by()
    sizes = drops.values_list("size_bytes", flat=True)[:UNDROPPED_BODIES_MAX]
    # New writes never pause, and neither does a batch in which some body leaves nothing to drop.
    if not job or not decisions or not all(one.spare for one in decisions):
        return False
    return len(sizes) == UNDROPPED_BODIES_MAX or sum(sizes) > _undropped_bytes_max()


def _undropped_bytes_max() -> float:
    """Return how many bytes of bodies may exist in both their old and their new form."""
    return min(UNDROPPED_BYTES_MAX, UNDROPPED_ROOM_SHARE * member_room.own_room().free_bytes)


def run(items: Sequence[HealingItem], finish: Callable[[Sequence[HealingItem]], None]) -> None:
    """Make the missing files for a batch of queue items; a failed item is tried again later.

    Items that no longer need coding are handed back to `fetches`.

    Args:
        finish: Called with the items that are done.
    """
    # Take as many items as fit into the limit together, but at least one.
    fitting = bisect(list(accumulate(item.size_bytes for item in items)), _undropped_bytes_max())
    # `first_to_prove` cuts the batch to what another node can read from a hard disk within seconds.
    # The batch does not give way to more urgent items, because its work could not be resumed.
    batch = Batch(first_to_prove(items[: max(1, fitting)]), gives_way=False)
    with body_locks(batch.items) as ours:
        # `ours` has the items whose bodies no other worker has locked. The region may have changed
        # since they were queued, so decide about them again.
        view = body_states.current_view()
        wanted = body_states.still_wanted(ours, view)
        decisions = {item: one for item, one in wanted.items() if is_needed(one, view.region)}
        # Clearing the column `disk` hands an item back to `fetches`.
        handed_back = wanted.keys() - decisions.keys()
        body_queue.assign_disks(dict.fromkeys(handed_back, ""))
        if _waits_for_drops(items[0].job, decisions.values()):
            peer_threads.release_database()
            clock.sleep(DROP_WAIT_SECONDS)
            return
        # Give the items the sizes that the database of objects has for their bodies.
        indexed_sizes.correct(decisions)

        def make(item: HealingItem, paced: Paced) -> None:
            piece_making.make((item.sha256, item.size_bytes), decisions[item], paced)

        problems = batch.run_side_by_side(list(decisions), make, finish)
    body_queue.record_failures(problems, gives_up=False)

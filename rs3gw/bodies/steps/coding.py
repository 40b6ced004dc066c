"""The worker that computes this node's missing files of a body, where no node can send them.

A *body* is the stored bytes of an object. The region (the cluster of nodes) keeps it as whole
copies, or as the *pieces* of an erasure code, from enough of which it can be restored. To *code* a
body is to compute its files. A missing file is a *fetch* item in the repair queue. The module
`fetches` copies a whole body from another node where that is enough, and assigns the other items to
this worker. The worker has `piece_making` read the body and write the missing pieces or copies.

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

# A queue item belongs to this worker if its column `disk` has this name in place of a disk's.
WORKER = "coding"
# A new body that has waited this long for its pieces is overdue; see `has_overdue_writes`.
OVERDUE_SECONDS = 30.0
# A job pauses while this many bodies, or bytes, still have old files that wait to be dropped.
UNDROPPED_BODIES_MAX = 4000
UNDROPPED_BYTES_MAX = 4 * 2**30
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
    own_files = decision.body.files
    needs_only_whole_copy = not own_files and decision.to_make == [WHOLE]
    if not needs_only_whole_copy:
        return True
    running_nodes_with_copy = decision.body.nodes & region.up
    return not running_nodes_with_copy


def next_items(turn: int) -> list[HealingItem]:
    """Return the next batch of queue items for this worker.

    An even turn takes the most urgent items that are due. An odd turn prefers the items of one job,
    and the odd turns go round the jobs. So new writes need not wait until a long job has ended.
    The items of a batch all belong to the same job.

    Args:
        turn: A counter that the caller raises by one with each call.
    """
    # This list is never empty, because it always has `NO_JOB`.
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
        # This excludes no item. It lets the database use its index, in which `live_copies` comes
        # before `next_attempt_at`.
        live_copies__in=range(body_queue.COPIES_MAX + 1),
        next_attempt_at__lt=clock.utcnow() - timedelta(seconds=OVERDUE_SECONDS),
    ).exists()


def _waits_for_drops(job: int, decisions: Collection[Decision]) -> bool:
    """Return whether a job must pause, because too many of its old files wait to be deleted.

    Coding frees no room until the old copies are dropped, so it must not run far ahead of the
    drops.
    """
    # New writes never pause, and neither does a batch in which some body leaves nothing to drop.
    if job == body_queue.NO_JOB or not decisions:
        return False
    if any(not decision.spare for decision in decisions):
        return False
    # Drops that have failed before do not count. `order_by()` turns off the default sorting.
    drops = HealingItem.objects.filter(kind=ItemKind.DROP, attempts=0, job=job).order_by()
    sizes = drops.values_list("size_bytes", flat=True)[:UNDROPPED_BODIES_MAX]
    return len(sizes) == UNDROPPED_BODIES_MAX or sum(sizes) > _undropped_bytes_max()


def _undropped_bytes_max() -> float:
    """Return how many bytes of bodies may exist in both their old and their new form."""
    return min(UNDROPPED_BYTES_MAX, UNDROPPED_ROOM_SHARE * member_room.own_room().free_bytes)


def run(items: Sequence[HealingItem], finish: Callable[[Sequence[HealingItem]], None]) -> None:
    """Make the missing files for a batch of queue items; a failed item is tried again later.

    Items that no longer need coding are handed back to `fetches`. If the job must wait for its
    drops, the call only sleeps briefly. Items that are not worked on stay in the queue.

    Args:
        items: At least one item; all belong to the same job.
        finish: Called with the items that are done.
    """
    # Take as many items as fit into the limit together, but at least one.
    running_totals = list(accumulate(item.size_bytes for item in items))
    fitting_count = max(1, bisect(running_totals, _undropped_bytes_max()))
    # `first_to_prove` cuts the batch to what another node can read from a hard disk within seconds.
    # The batch does not give way to more urgent items, because its work could not be resumed.
    batch = Batch(first_to_prove(items[:fitting_count]), gives_way=False)
    with body_locks(batch.items) as locked_items:
        # Items whose bodies another worker has locked are left out. The region may have changed
        # since the items were queued, so decide again which of them still lack files.
        view = body_states.current_view()
        still_lacking = body_states.still_wanted(locked_items, view)
        decisions = {
            item: decision
            for item, decision in still_lacking.items()
            if is_needed(decision, view.region)
        }
        # Clearing the column `disk` hands an item back to `fetches`.
        handed_back = still_lacking.keys() - decisions.keys()
        body_queue.assign_disks(dict.fromkeys(handed_back, ""))
        if _waits_for_drops(items[0].job, decisions.values()):
            # Give the database connection back to the pool for the time of the sleep.
            peer_threads.release_database()
            clock.sleep(DROP_WAIT_SECONDS)
            return
        # Give the items the sizes that the database of objects has for their bodies.
        indexed_sizes.correct(decisions)

        def make(item: HealingItem, paced: Paced) -> None:
            """Make the files of one item; `paced` limits the bandwidth."""
            piece_making.make((item.sha256, item.size_bytes), decisions[item], paced)

        # This calls `make` in several threads, and returns the error text of each failed item.
        problems = batch.run_side_by_side(list(decisions), make, finish)
    body_queue.record_failures(problems, gives_up=False)

"""The background worker that makes the erasure-coded pieces and copies that this node lacks.

A *body* is the stored bytes of an object. The nodes of the region (the cluster) keep a body in
files that are either whole copies or *pieces* of an erasure code. *Coding* is making this node's
missing files from the files that exist.

For example, a body is stored as whole copies, and is to be stored as pieces instead:

1. The node's repair queue gets a *fetch* item (a `HealingItem`) for the body.
2. The module `fetches`, which only downloads whole copies, asks `is_needed` and passes the item on
   to this worker.
3. The worker's loop takes a batch from `next_items`, and `run` makes this node's pieces.
4. Later, a *drop* item of the same queue deletes this node's whole copy.

Until step 4, the body takes up room in both forms. So a *job*, a long task that queues many items,
pauses when it gets too far ahead of its drops. The items of new writes have the job `NO_JOB`, and
never pause.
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

# The column `disk` of a queue item says which worker takes the item. This value, in place of a
# disk's name, stands for this worker.
WORKER = "coding"
# A new body that has waited this long for its pieces is overdue; see `has_overdue_writes`.
OVERDUE_SECONDS = 30.0
# A job pauses while this many bodies, or bytes, still have old files that wait to be dropped.
UNDROPPED_BODIES_MAX = 4000
UNDROPPED_BYTES_MAX = 4 * 2**30
# The undropped bytes are also limited to this fraction of the node's free space. The fraction is
# small because new files take up to three times the size of their bodies, and clients need room.
UNDROPPED_ROOM_SHARE = 0.125
# How long such a pause lasts, before the worker looks again.
DROP_WAIT_SECONDS = 1.0


def is_needed(decision: Decision, region: RegionState) -> bool:
    """Return whether a body's missing files need coding; if False, `fetches` downloads the body.

    `decision` compares the files that the body has (`present`) with those that it should have
    (`wanted`). Its `to_make` lists the files that this node lacks.

    The result is False in three cases:

    - No node has, or is to get, anything but one whole copy (`is_plain`).
    - The known files on running nodes are too few to read the body, so nothing can be computed.
      (`live_copies` is how many whole copies they are worth.) `fetches` then searches all sources.
    - This node has no file of the body yet, needs just one whole copy, and a running node has one.
    """
    if decision.wanted.is_plain or not decision.present.live_copies:
        return False
    own_files = decision.body.files
    needs_only_whole_copy = not own_files and decision.to_make == [WHOLE]
    if not needs_only_whole_copy:
        return True
    # `body.nodes` are the nodes that have a whole copy.
    running_nodes_with_copy = decision.body.nodes & region.up
    return not running_nodes_with_copy


def next_items(turn: int) -> list[HealingItem]:
    """Return the next batch of queue items for this worker.

    An even turn takes the most urgent items that are due, which are those with the fewest copies
    left. The odd turns go round the jobs, `NO_JOB` included, and prefer the items of that job. So
    new writes need not wait until a long job has ended. All items of a batch have the same job.

    Args:
        turn: A counter that the caller raises by one with each call.
    """
    # This list is never empty, because it always has `NO_JOB`.
    jobs = body_queue.running_jobs()
    due_items = partial(body_queue.due, ItemKind.FETCH, WORKER)
    if turn % 2 == 1:
        job = jobs[turn // 2 % len(jobs)]
        if items := due_items(jobs=[job]):
            return items
    return due_items()


def has_overdue_writes() -> bool:
    """Return whether a new write has waited more than `OVERDUE_SECONDS` for coding.

    The caller then treats the coding of new writes as urgent, so it no longer yields to clients.
    """
    return HealingItem.objects.filter(
        kind=ItemKind.FETCH,
        disk=WORKER,
        job=body_queue.NO_JOB,
        # This range has every possible value. The condition only lets the database use its index,
        # in which `live_copies` comes before `next_attempt_at`.
        live_copies__in=range(body_queue.COPIES_MAX + 1),
        next_attempt_at__lt=clock.utcnow() - timedelta(seconds=OVERDUE_SECONDS),
    ).exists()


def _must_wait_for_drops(job: int, decisions: Collection[Decision]) -> bool:
    """Return whether a job must pause, because too many of its old files wait to be deleted.

    Coding frees no room until the old copies are dropped, so it must not run far ahead of the
    drops.

    Args:
        decisions: The decisions for the batch that the job would code next.
    """
    if job == body_queue.NO_JOB or not decisions:
        return False
    # `spare` lists this node's files that can be dropped once the body is coded. A body without
    # any adds nothing to the waiting drops, so a batch that includes such a body goes ahead.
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

    The function cuts the batch to size, locks its bodies, checks which of them still need coding,
    and codes those in parallel. Items that are cut off, or whose bodies another worker has locked,
    stay due in the queue. So do the items of a job that must wait for its drops.

    Args:
        items: At least one item; all belong to the same job.
        finish: Called with the items that are done.
    """
    # Take as many items as fit into the limit on undropped bytes together, but at least one.
    running_totals = list(accumulate(item.size_bytes for item in items))
    fitting_count = max(1, bisect(running_totals, _undropped_bytes_max()))
    # Two more limits shorten the list: `first_to_prove` to what a hard disk reads within seconds,
    # and `Batch` to what suits the bandwidth limit. With `gives_way=False`, more urgent items do
    # not interrupt the batch, because its work could not be resumed.
    batch = Batch(first_to_prove(items[:fitting_count]), gives_way=False)
    with body_locks(batch.items) as locked_items:
        # The region may have changed since the items were queued. `still_wanted` returns a fresh
        # `Decision` for each item that is still to be fetched, and postpones the other items.
        region_view = body_states.current_view()
        items_to_fetch = body_states.still_wanted(locked_items, region_view)
        items_to_code = {
            item: decision
            for item, decision in items_to_fetch.items()
            if is_needed(decision, region_view.region)
        }
        # Hand the items that need no coding back to `fetches`, by clearing their column `disk`.
        items_to_download = items_to_fetch.keys() - items_to_code.keys()
        body_queue.assign_disks(dict.fromkeys(items_to_download, ""))
        if _must_wait_for_drops(items[0].job, items_to_code.values()):
            # Give the database connection back to the pool for the time of the sleep.
            peer_threads.release_database()
            clock.sleep(DROP_WAIT_SECONDS)
            return
        # An item's `size_bytes` may be wrong, so set it to the size in the object's metadata.
        indexed_sizes.correct(items_to_code)

        def make(item: HealingItem, paced: Paced) -> None:
            """Make the files of one item; `paced` limits the bandwidth."""
            piece_making.make((item.sha256, item.size_bytes), items_to_code[item], paced)

        # This calls `make` in several threads, and returns the error text of each failed item.
        # If the job or the node stops meanwhile, the remaining items are neither done nor failed.
        errors_by_item = batch.run_side_by_side(list(items_to_code), make, finish)
    # Schedule the failed items for another attempt, however often they have failed.
    body_queue.record_failures(errors_by_item, gives_up=False)

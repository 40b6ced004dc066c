"""The worker for those fetches whose files this node has to make itself."""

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

WORKER = "coding"
OVERDUE_SECONDS = 30.0
UNDROPPED_BODIES_MAX, UNDROPPED_BYTES_MAX = 4000, 4 * 2**30
# Of the free room. New files take up to three times their bodies, and clients need the rest.
UNDROPPED_ROOM_SHARE = 0.125
DROP_WAIT_SECONDS = 1.0


def is_needed(decision: Decision, region: RegionState) -> bool:
    """A lost body is first searched for as a whole, and a single copy is fetched as it is."""
    if decision.wanted.is_plain or not decision.present.live_copies:
        return False
    is_only_copy = not decision.body.files and decision.to_make == [WHOLE]
    return not (is_only_copy and decision.body.nodes & region.up)


def next_items(turn: int) -> list[HealingItem]:
    """Every other turn goes round the jobs, so that new writes need not wait for a long one."""
    jobs = body_queue.running_jobs()
    due = partial(body_queue.due, ItemKind.FETCH, WORKER)
    return (due(jobs=[jobs[turn // 2 % len(jobs)]]) if turn % 2 else []) or due()


def has_overdue_writes() -> bool:
    """Return whether new bodies have waited so long that coding no longer steps back."""
    return HealingItem.objects.filter(
        kind=ItemKind.FETCH,
        disk=WORKER,
        job=body_queue.NO_JOB,
        live_copies__in=range(body_queue.COPIES_MAX + 1),
        next_attempt_at__lt=clock.utcnow() - timedelta(seconds=OVERDUE_SECONDS),
    ).exists()


def _waits_for_drops(job: int, decisions: Collection[Decision]) -> bool:
    """Coding frees no room until the copies are dropped, so it must not run far ahead of that."""
    drops = HealingItem.objects.filter(kind=ItemKind.DROP, attempts=0, job=job).order_by()
    sizes = drops.values_list("size_bytes", flat=True)[:UNDROPPED_BODIES_MAX]
    if not job or not decisions or not all(one.spare for one in decisions):
        return False
    return len(sizes) == UNDROPPED_BODIES_MAX or sum(sizes) > _undropped_bytes_max()


def _undropped_bytes_max() -> float:
    return min(UNDROPPED_BYTES_MAX, UNDROPPED_ROOM_SHARE * member_room.own_room().free_bytes)


def run(items: Sequence[HealingItem], finish: Callable[[Sequence[HealingItem]], None]) -> None:
    fitting = bisect(list(accumulate(item.size_bytes for item in items)), _undropped_bytes_max())
    batch = Batch(first_to_prove(items[: max(1, fitting)]), gives_way=False)
    with body_locks(batch.items) as ours:
        view = body_states.current_view()
        wanted = body_states.still_wanted(ours, view)
        decisions = {item: one for item, one in wanted.items() if is_needed(one, view.region)}
        body_queue.assign_disks(dict.fromkeys(wanted.keys() - decisions.keys(), ""))
        if _waits_for_drops(items[0].job, decisions.values()):
            peer_threads.release_database()
            clock.sleep(DROP_WAIT_SECONDS)
            return
        indexed_sizes.correct(decisions)

        def make(item: HealingItem, paced: Paced) -> None:
            piece_making.make((item.sha256, item.size_bytes), decisions[item], paced)

        problems = batch.run_side_by_side(list(decisions), make, finish)
    body_queue.record_failures(problems, gives_up=False)

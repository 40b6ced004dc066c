"""Jobs that compare this node's index with another node's, by schedule or on demand."""

import random

from django.conf import settings
from django.db.models import Max, QuerySet

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeInfo
from replication.jobs.controls import prune_finished_jobs
from replication.jobs.turns import Turn, run_jobs
from replication.log.errors import ControlError
from replication.log.status import member_progress
from replication.models import OPEN_STATES, Comparison, JobState
from replication.repair.anti_entropy import index_fingerprint
from replication.repair.anti_entropy.index_comparison import compare_with
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common import clock, process_state
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.live_columns import LiveColumns
from rs3gw.common.prepared_query import prepared_exists, prepared_for_arguments

KEPT_MAX = 1000
WAITING_MAX = 50
SCHEDULE = "schedule"
CONFIRMATIONS = LiveColumns(Comparison, "confirmed_at", subject=["peer"])
# This node's fingerprint at the last scheduled comparison.
_fingerprints: dict[str, index_fingerprint.Fingerprint] = process_state.resettable({})


def start(
    *, peer: str = "", bucket: str = "", is_dry_run: bool = False, author: str
) -> list[Comparison]:
    """Start a comparison with one node, or with every other node that serves.

    Raises:
        ControlError: There is no such node, or too many comparisons are waiting.
    """
    nodes = {node.node_id: node for node in _peers()}
    if peer and peer not in nodes:
        raise ControlError(f"{peer} is not another node of this region.")
    peers = [peer] if peer else [name for name, node in nodes.items() if node.is_routable]
    if not peers:
        raise ControlError("No other node of this region is alive.")
    if open_comparisons().count() + len(peers) > WAITING_MAX:
        raise ControlError("Too many comparisons are waiting; wait for them or cancel some.")
    return [
        Comparison.objects.create(
            peer=name,
            bucket=bucket,
            is_dry_run=is_dry_run,
            changed_by=author,
            created_at=clock.utcnow(),
        )
        for name in peers
    ]


def _peers() -> list[NodeInfo]:
    """Return the nodes to compare with. What an evicted node holds may be out of date."""
    if member_progress.is_rejoining():
        return []
    evicted = member_progress.evicted_ids()
    return [node for node in cluster_selectors.peers() if node.node_id not in evicted]


def open_comparisons() -> QuerySet[Comparison]:
    return Comparison.objects.filter(state__in=OPEN_STATES).order_by("pk")


has_open_comparisons = prepared_exists(open_comparisons())


def start_scheduled(rng: random.Random) -> None:
    """Start a comparison with one random node that serves, unless one is open.

    If this node has not changed since the last one, it compares only with a node whose fingerprint
    differs. So an idle region needs no disk for it.
    """
    peers, has_open, latest = _schedule_facts()
    serving = [node for node in peers if node.is_routable]
    if not serving or has_open or not cluster_selectors.has_vote():
        return
    own = index_fingerprint.local()
    is_unchanged, _fingerprints[SCHEDULE] = own == _fingerprints.get(SCHEDULE), own
    equal = {node.node_id for node in serving if index_fingerprint.fetch(node) == own}
    candidates = sorted({node.node_id for node in serving} - (equal if is_unchanged else set()))
    if candidates:
        chosen = rng.choice(candidates)
        Comparison.objects.create(peer=chosen, changed_by=SCHEDULE, created_at=clock.utcnow())
        equal.discard(chosen)
    for node_id in equal:
        _record_equal(node_id, latest.get(node_id))


def _record_equal(node_id: str, last: Comparison | None) -> None:
    """Record that a node has the same fingerprint as this one."""
    now = clock.utcnow()
    if last is not None and last.is_clean:
        CONFIRMATIONS.remember(last, confirmed_at=now)
    else:
        times = {"created_at": now, "started_at": now, "finished_at": now}
        Comparison.objects.create(peer=node_id, state=JobState.DONE, changed_by=SCHEDULE, **times)


@cached_while_quiet
def _schedule_facts() -> tuple[list[NodeInfo], bool, dict[str, Comparison]]:
    return _peers(), open_comparisons().exists(), last_complete_comparisons()


def last_complete_comparisons() -> dict[str, Comparison]:
    """Return the last finished comparison of all buckets with each node."""
    return {row.peer: row for row in _last_of_each_peer()}


@prepared_for_arguments
def _last_of_each_peer() -> QuerySet[Comparison]:
    done = Comparison.objects.filter(state=JobState.DONE, bucket="")
    latest = done.order_by().values("peer").annotate(last=Max("pk")).values("last")
    return done.filter(pk__in=latest)


def tombstone_cleanup_blocker() -> str:
    """Return why tombstones must be kept now; "" if they can be cleaned up.

    A comparison could bring a deleted object back, even while it stops after a pause or cancel.
    """
    is_running = Comparison.objects.filter(lease_until__gte=clock.utcnow()).exists()
    return "indexes are being compared" if is_running else ""


def run_open_jobs() -> None:
    if has_open_comparisons():
        run_jobs(open_comparisons())
    prune_finished_jobs(Comparison.objects.all(), KEPT_MAX)


def compare(turn: Turn[Comparison]) -> None:
    """Compare with the other node. After a pause it starts over; earlier repairs remain."""
    job = turn.job
    job.started_at = job.started_at or clock.utcnow()
    job.keys_differing = job.keys_in_flight = job.keys_repaired = job.keys_left = 0
    job.causes, job.sample, job.last_error = {}, [], ""
    node = cluster_selectors.member(job.peer)
    if node is None:
        raise ControlError(f"{job.peer} is not another node of this region any more.")

    def progress() -> None:
        turn.save()
        if turn.is_halted():
            raise TransferInterrupted
        if not cluster_selectors.has_vote():
            # A joining node may have objects whose deletes the other nodes have forgotten.
            raise ControlError("This node is still joining. Compare again when it is active.")

    repairs_max = 0 if job.is_dry_run else settings.RS3GW_COMPARE_REPAIRS_MAX
    compare_with(node, job, repairs_max, progress)
    turn.finish()

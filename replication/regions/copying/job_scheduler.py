"""Starts the region-wide jobs that are due, and runs each on one node at a time."""

import logging
from collections.abc import Callable

from django.conf import settings
from django.db.models import F

from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle
from cluster.transport import PeerError
from replication.core.job_state import JobSpec, assigned_node
from replication.jobs.controls import start
from replication.jobs.turns import Turn, run_jobs
from replication.log.core.circuit_breaker import Outcome, Permission
from replication.log.errors import ControlError
from replication.log.senders import Sender
from replication.log.sending import link_breakers
from replication.log.sending.worker_wakeup import notifier
from replication.log.status import member_progress
from replication.models import (
    BucketReplicationConfig,
    CopyJob,
    CopyKind,
    DeleteHold,
    DestinationKind,
    JobState,
    Lane,
    LaneState,
)
from replication.regions.copying import copy_removal
from replication.regions.delete_guard import held_deletes
from replication.regions.sending import region_routes
from rs3gw.common import clock, identity, process_state
from rs3gw.common.background_tasks.steps import run_steps

logger = logging.getLogger(__name__)
PROBE_INTERVAL_SECONDS = 30.0
_probed_at: dict[str, float] = process_state.resettable({})


def run_job_round() -> bool:
    """Start due jobs and run this node's; return whether the next round should follow at once."""
    if not member_progress.is_active_member():
        return False
    *_, should_repeat = run_steps(
        held_deletes.apply_decisions,
        start_due_resyncs,
        start_shared_rule_backfills,
        start_due_comparisons,
        _run_local_jobs,
    )
    return bool(should_repeat)


def _run_local_jobs() -> bool:
    running = CopyJob.objects.filter(state=JobState.RUNNING)
    waiting_longest = running.order_by(F("worked_at").asc(nulls_first=True), "name")
    return run_jobs(job for job in waiting_longest if is_assigned_here(job.name, job.node))


def has_work() -> bool:
    """Return whether any rule, job or held delete exists."""
    return (
        BucketReplicationConfig.objects.exists()
        or CopyJob.objects.filter(state=JobState.RUNNING).exists()
        or DeleteHold.objects.exists()
        or Lane.objects.filter(state=LaneState.RESYNC).exists()
    )


def is_assigned_here(name: str, last: str = "") -> bool:
    """Return whether this node is the one to run or start a job; `last` is its previous node.

    Two nodes that cannot reach each other may both run it. The destination ignores the duplicates.
    A job stays with the node that ran it last.
    """
    node_id = identity.load().node_id
    alive = {
        node.node_id for node in cluster_selectors.routable() if node.lifecycle == Lifecycle.ACTIVE
    }
    return assigned_node(name, alive | {node_id}, last) == node_id


def start_shared_rule_backfills() -> None:
    """Copy the objects of rules that were saved in another region, which copies only its own."""
    rules = BucketReplicationConfig.in_effect.filter(is_enabled=True, is_paused=False)
    rules = rules.exclude(saved_in__in=["", settings.RS3GW_REGION]).select_related("region")
    for rule in rules:
        since = clock.from_ms(rule.selects_since_ms)
        order = JobSpec(
            kind=CopyKind.BACKFILL, region=rule.region.name, bucket=rule.bucket, rule=rule.name
        )
        is_done = CopyJob.objects.filter(name=order.name, started_at__gte=since).exists()
        if not is_done and since <= clock.utcnow() and is_assigned_here(order.name):
            start(order, f"the rule was saved in {rule.saved_in}", restart=True)


def start_due_comparisons() -> None:
    """Compare each region's copy with what rules send there, once an interval."""
    interval_seconds = settings.RS3GW_COMPARE_INTERVAL_SECONDS
    if not interval_seconds:
        return
    rules = BucketReplicationConfig.in_effect.filter(is_enabled=True, region__is_enabled=True)
    # Leave out regions that another job copies to: they still lack what it has not sent.
    copying = CopyJob.objects.filter(state=JobState.RUNNING).exclude(kind=CopyKind.LEAVE)
    busy = copying.values_list("region", flat=True)
    for name in sorted(set(rules.values_list("region__name", flat=True)) - set(busy)):
        order = JobSpec(kind=CopyKind.VERIFY, region=name)
        last = CopyJob.objects.filter(name=order.name).first()
        if last is not None:
            age_seconds = (clock.utcnow() - last.started_at).total_seconds()
            if last.is_open or age_seconds < interval_seconds:
                continue
        if is_assigned_here(order.name):
            start(order, "regular comparison")


def start_due_resyncs() -> None:
    """Copy what a region missed while its lanes were stopped, once the region answers.

    The lanes go on with the next change that the log still holds. Every node's index has what was
    deleted from the log before.
    """
    stopped = Lane.objects.filter(destination_kind=DestinationKind.REGION, state=LaneState.RESYNC)
    for name in sorted(set(stopped.values_list("destination", flat=True))):
        now = clock.monotonic()
        if now - _probed_at.get(name, float("-inf")) >= PROBE_INTERVAL_SECONDS:
            _probed_at[name] = now
            if _is_reachable(name):
                start_resync(name, author="")


def _is_reachable(name: str) -> bool:
    route = region_routes.region_route(name)
    if route is None:
        return False
    try:
        route.connect().ping()
    except PeerError as error:
        logger.info("region %s still does not answer: %s", name, error)
        return False
    return True


def start_resync(name: str, *, author: str) -> CopyJob:
    """Start to copy what a region missed, and resume this node's lanes to it."""
    order = JobSpec(kind=CopyKind.RESYNC, region=name)
    job = start(order, "more changes were waiting than the log keeps", author=author, restart=True)
    lanes = Lane.objects.filter(
        destination_kind=DestinationKind.REGION, destination=name, state=LaneState.RESYNC
    )
    shards = set(lanes.values_list("shard", flat=True))
    lanes.update(state=LaneState.RUNNING, next_attempt_at=None, attempts=0)
    link_breakers.probe_soon(link_breakers.region_key(name))
    for shard in shards:
        notifier.notify(shard)
    return job


def with_connection(
    work: Callable[[Turn[CopyJob], Sender], None],
) -> Callable[[Turn[CopyJob]], None]:
    """Wrap a job's function: it runs with a connection to its region, when the link is usable."""

    def connected(turn: Turn[CopyJob]) -> None:
        name = turn.job.region
        route = region_routes.region_route(name, copy_removal.former_rules(turn.job))
        link = link_breakers.region_key(name)
        if route is None:
            turn.set_error(f"The region {name} is switched off.")
            return
        permission = link_breakers.permission(link)
        if permission is Permission.WAIT:
            retry_at = link_breakers.next_try_at(link)
            turn.set_error(f"The link to {name} is not retried until {retry_at:%H:%M:%S} UTC.")
            return
        try:
            sender = route.connect()
            if permission is Permission.PROBE:
                sender.ping()
            link_breakers.record_outcome(link, Outcome.OK)
            turn.set_error("")
            work(turn, sender)
        except PeerError as error:
            link_breakers.record_outcome(link, link_breakers.outcome_of(error), error.message)
            raise

    return connected


def require_rule(order: JobSpec) -> None:
    if not order.region:
        raise ControlError("Name the remote region.")
    if order.kind == CopyKind.BACKFILL and not order.rule:
        raise ControlError("Name the rule whose objects are copied.")
    rules = BucketReplicationConfig.in_effect.filter(region__name=order.region, is_enabled=True)
    if order.bucket and not rules.filter(bucket=order.bucket).exists():
        raise ControlError(
            f"No enabled rule sends {order.bucket} to {order.region}. Add a rule first: "
            "only objects that rules send are copied and compared."
        )

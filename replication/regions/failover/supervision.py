"""Exchanges reports with each region that has agreed to fail-overs, and takes the next steps.

Each such region and each drill has a thread, so a fail-over waits for no broker and no transfer.
Every node fetches reports, because any of them may be asked to count a loss. One takes the steps.
"""

import logging
import threading
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial

from django.conf import settings
from django.db import transaction

from cluster.errors import PeerError
from replication.jobs import controls
from replication.log import write_holds
from replication.log.errors import ControlError
from replication.log.status import member_progress
from replication.models import OPEN_STATES, CopyJob, CopyKind
from replication.regions.agreed import mirror_terms
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.copying.job_scheduler import is_assigned_to_this_node
from replication.regions.core.drill_names import DRILL_OWNER, DRILL_PREFIX
from replication.regions.failover import (
    bucket_inventory,
    drill_buckets,
    drills,
    lag_reports,
    main_sites,
    missing_copies,
    report_exchange,
)
from replication.regions.failover.core import BucketReport, Decision, Phase, advance_failover
from replication.regions.failover.drill_run import INTERRUPTED, DrillRun
from replication.regions.region_endpoints import DRILL, DrillStep
from replication.repair.healing import unreadable_bodies
from rs3gw.common import clock, identity, stopping
from rs3gw.common.background_tasks import run_records
from rs3gw.common.background_tasks.declarations import background_thread
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.database import release_connections
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
REPORT_SECONDS = 5.0
STEP_SECONDS = 0.5
COMPARE_AGAIN_MS = 3_600_000
# By then a drill has ended, even if its node never saved a result.
ABANDONED_SECONDS = drills.SECONDS_MAX + 120
ROUNDS = background_thread(
    "replication.threads.failover",
    "Exchange reports with partner regions, and take the next steps of fail-overs.",
    hangs_after_seconds=120,
)
DRILLS = background_thread(
    "replication.threads.drill", "Run a fail-over drill.", hangs_after_seconds=ABANDONED_SECONDS
)
_threads: dict[str, threading.Thread] = {}


def supervise() -> None:
    """Start missing threads, and clean up after ended agreements and drills."""
    run_steps(_start_region_threads, _remove_drill_buckets, _delete_obsolete_decisions)


def _start_region_threads() -> None:
    for region in report_exchange.partners():
        _start_thread(f"failover {region}", partial(_watch_region, region))


@cached_while_quiet
def _delete_obsolete_decisions() -> None:
    partners = report_exchange.partners()
    for region, known in main_sites.decisions_by_region().items():
        for decision in known.values():
            if _is_obsolete(region, decision, partners) and _is_coordinator():
                main_sites.delete_decision(region, decision.bucket)


def _is_obsolete(region: str, decision: Decision, partners: list[str]) -> bool:
    name, mirror = decision.bucket, mirror_terms.active_mirror_with(region)
    if decision.is_of_mirror:
        # It outlasts the agreement on fail-over, or the origin would silently be main again.
        return _has_mirror_ended(region, decision, mirror)
    if mirror and name in bucket_inventory.get_inventory(region).mirrored:
        return True
    is_stray = name.startswith(DRILL_PREFIX) and not selectors.find_bucket(name)
    return is_stray or region not in partners


def _has_mirror_ended(region: str, decision: Decision, mirror: Mirror | None) -> bool:
    """Return whether a decision's mirror has ended; a node may also not know of it yet."""
    if mirror and decision.bucket == mirror_terms.decision_name(mirror):
        return False
    decided_hlc = main_sites.DECISIONS.last_write_hlc(f"{region}/{decision.bucket}")
    known_hlc = mirror_terms.MIRRORS.last_write_hlc(region)
    return known_hlc > decided_hlc


def _start_thread(name: str, work: Callable[[], object]) -> None:
    def run() -> None:
        try:
            work()
        except Exception:
            logger.exception("%s stopped", name)
        finally:
            del _threads[name]
            release_connections()

    if name not in _threads:
        _threads[name] = threading.Thread(target=run, name=name, daemon=True)
        try:
            _threads[name].start()
        except RuntimeError:
            del _threads[name]
            raise


def _is_coordinator() -> bool:
    return member_progress.is_active_member() and is_assigned_to_this_node("failover")


def _watch_region(region: str) -> None:
    seen, due_at = None, 0.0
    while not stopping.is_stopping():
        known = main_sites.decisions_for_region(region)
        is_urgent = any(one.phase in (Phase.HOLDING, Phase.DRAINED) for one in known.values())
        if clock.monotonic() >= due_at or ((is_urgent or known != seen) and _is_coordinator()):
            if region not in report_exchange.partners():
                return
            run_records.run(ROUNDS, partial(_run_round, region), region)
            seen, due_at = known, clock.monotonic() + REPORT_SECONDS
        release_connections()
        clock.sleep(STEP_SECONDS)


@cached_while_quiet
def _update_holds(region: str) -> None:
    if bucket_inventory.get_inventory(region).has_outdated_holds:
        # On PostgreSQL, a bucket may be created while the main region changes.
        with transaction.atomic():
            write_holds.update_buckets()


def _run_round(region: str) -> None:
    _update_holds(region)
    report_exchange.exchange_reports(region)
    if _is_coordinator():
        advance_failovers(region)
    run_drills(region)


_reapply_decisions = cached_while_quiet(main_sites.reapply_decisions)


def advance_failovers(region: str) -> None:
    """Advance each fail-over by this region's next step."""
    _reapply_decisions(region)
    _stop_cancelled_comparisons(region)
    known = main_sites.decisions_for_region(region).values()
    if all(decision.phase in (Phase.DONE, Phase.CANCELLED) for decision in known):
        return
    local, groups = lag_reports.region_reports(region), defaultdict[object, list[Decision]](list)
    for decision in (one for one in known if one.bucket in local):
        groups[decision.at_ms, decision.main].append(decision)
        report = local[decision.bucket]
        was_forced = decision.phase is Phase.SWITCHED and decision.is_forced
        has_failed = report.compared == "cancelled" or (report.compared == "done" and report.left)
        is_due = report.compared_for != decision.at_ms or (
            has_failed and clock.now_ms() > report.compared_ms + COMPARE_AGAIN_MS
        )
        if decision.main == region and is_due and (was_forced or decision.phase is Phase.COMPARING):
            lag_reports.start_comparison(region, report, decision.author, for_ms=decision.at_ms)
    for group in groups.values():
        group_reports = [
            _with_own_losses(region, one, _backlog_to_drain(region, one, local[one.bucket]))
            for one in group
        ]
        if changed := advance_failover(group, group_reports, settings.RS3GW_REGION, clock.now_ms()):
            with transaction.atomic():
                main_sites.record_decisions(region, changed)
                for new in changed:
                    is_done = new.phase is Phase.DONE and not new.is_of_mirror
                    if is_done and main_sites.find_decision(region, new.bucket) == new:
                        main_sites.disable_rules(region, new.bucket)
            report_exchange.exchange_reports(region)


@cached_while_quiet
def _stop_cancelled_comparisons(region: str) -> None:
    """A comparison that has found a gap goes on, so that all gaps get known and repaired."""
    known = main_sites.decisions_for_region(region).values()
    cancelled = {one.at_ms for one in known if one.phase is Phase.CANCELLED}
    jobs = CopyJob.objects.filter(
        region=region, kind=CopyKind.RESYNC, state__in=OPEN_STATES, left=0
    )
    for job in jobs if cancelled else ():
        if job.options.get("failover") in cancelled:
            with suppress(ControlError):
                controls.cancel(job, author=main_sites.AUTHOR)


def _with_own_losses(region: str, decision: Decision, report: BucketReport) -> BucketReport:
    """In the new main region, only the bodies that it has lost count as missing."""
    if decision.main == region:
        return report
    lost = unreadable_bodies.bucket_names() if decision.phase is Phase.DRAINED else set()
    mirrored = bucket_inventory.get_inventory(region).mirrored
    lost &= set(mirrored) if decision.is_of_mirror else {decision.bucket}
    return replace(report, missing=missing_copies.describe_unreadable(lost))


def _backlog_to_drain(region: str, decision: Decision, report: BucketReport) -> BucketReport:
    """Leave out the backlog of an old main region that goes on taking writes: it never ends."""
    mirror = mirror_terms.active_mirror_with(region) if decision.is_of_mirror else None
    if mirror and mirror.writes == mirror_terms.WRITES_BOTH and decision.phase is Phase.SWITCHED:
        return replace(report, waiting=0, is_copying=False)
    return report


def run_drills(region: str) -> None:
    """Run this node's drills, fail the interrupted ones, and start the next scheduled one."""
    # Read first: a drill saves its result before its thread ends.
    alive = set(_threads)
    history = drills.history(region)
    running = [drill for drill in history if drill.state == drills.RUNNING]
    for drill in (one for one in running if one.name not in alive):
        is_here = drill.node == identity.load().node_id
        if is_here and not drill.steps:
            _start_thread(
                drill.name, partial(run_records.run, DRILLS, DrillRun(drill).run, drill.name)
            )
        elif is_here or (drill.age_seconds > ABANDONED_SECONDS and _is_coordinator()):
            drills.save(replace(drill, state=drills.FAILED, problem=INTERRUPTED))
    interval = drills.schedules().get(region, drills.DrillSchedule()).interval_seconds
    is_due = interval and all(drill.age_seconds >= interval for drill in history)
    if is_due and not running and _is_coordinator():
        drills.start(region, author="schedule")


@cached_while_quiet
def _drill_buckets() -> list[Bucket]:
    return list(selectors.list_buckets(DRILL_OWNER))


def _remove_drill_buckets() -> None:
    for bucket in _drill_buckets():
        if not bucket.name.startswith(DRILL_PREFIX):
            # Another region has made it. The rules and jobs of that name are not a drill's.
            continue
        drill = drills.find(bucket.name)
        has_ended = drill is not None and drill.state != drills.RUNNING
        is_abandoned = clock.now() - bucket.created_at.timestamp() > ABANDONED_SECONDS
        if not ((has_ended or is_abandoned) and _is_coordinator()):
            continue
        drill_buckets.remove_bucket(drill.other_region if drill else bucket.region, bucket)
        if drill:
            # If the other region does not answer, it removes its copy later by itself.
            with suppress(PeerError):
                message = DrillStep(bucket=bucket.name, action="remove")
                report_exchange.call_region(drill.other_region, DRILL, message)

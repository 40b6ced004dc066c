"""The job that moves objects to their storage class, frees this node's disk, and deletes copies.

One node moves and deletes: the one that carries out lifecycle rules. Every node frees its own disk,
after it has seen the copy itself. A job reads the keys that are due and the bodies in `body_notes`.
Each step can be repeated: what an outage prevents, the next job finds again.
"""

from collections.abc import Iterator, Mapping
from itertools import chain

from django.conf import settings

from replication.jobs.controls import prune_finished_jobs, start_local
from replication.jobs.turns import Turn
from replication.log.status import member_progress
from replication.models import OPEN_STATES, HealingJob, JobKind, StorageClass
from replication.regions.agreed import mirror_terms
from replication.repair.healing.scrub_jobs import REGULAR_TRANSITIONS
from rs3gw.bodies import body_reads, tiered_bodies
from rs3gw.common import clock
from rs3gw.s3.imported_objects import is_exact_import_open
from rs3gw.s3.lifecycle import due_keys, schedule_updates
from rs3gw.s3.lifecycle.core.expiry_decisions import RuleSet, rules_transitioning_to
from rs3gw.s3.lifecycle.due_keys import Position
from rs3gw.s3.lifecycle.due_times import transition_targets
from rs3gw.s3.lifecycle.version_groups import (
    can_transition,
    groups_of_keys,
    lifecycle_rules,
    transitioned_classes,
)
from rs3gw.s3.models import ClassCheck, LifecycleAction
from rs3gw.s3.tiers import (
    body_notes,
    moved_versions,
    returned_versions,
    spare_copies,
    spare_files,
    unknown_copies,
)
from rs3gw.s3.tiers.classes import open_store
from rs3gw.s3.tiers.core.blocks import stored_size
from rs3gw.s3.tiers.core.copies import Copy
from rs3gw.s3.tiers.job_run import JobRun
from rs3gw.storage import selectors
from rs3gw.storage.core.attribute_merging import TierMark
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

SCHEDULE_SECONDS_MAX = 5.0


def start() -> HealingJob | None:
    """Return the open job or a new one; None without storage classes."""
    body_notes.trim()
    if not StorageClass.objects.exists() or not member_progress.is_active_member():
        return None
    jobs = HealingJob.objects.filter(kind=JobKind.TIERS)
    # These jobs are frequent, and would push all others out of the history.
    prune_finished_jobs(jobs, 2)
    return jobs.filter(state__in=OPEN_STATES).first() or start_local(
        JobKind.TIERS, REGULAR_TRANSITIONS
    )


def work(turn: Turn[HealingJob]) -> None:
    run = JobRun(turn)
    phases = (
        _prepare,
        _move_due,
        spare_files.check_marks,
        spare_files.free_noted,
        spare_copies.check_listings,
        spare_copies.delete_noted,
    )
    for phase in phases[turn.job.phase :]:
        if not phase(run):
            return
        turn.job.phase += 1
        run.set_position(None)
    StorageClass.objects.exclude(uid__in=run.problems).update(problem="")
    turn.finish(" ".join(run.problems.values()))


def _prepare(run: JobRun) -> bool:
    for tier in run.tiers.values():
        ClassCheck.objects.get_or_create(place=tier.uid)
        with run.report_errors(tier, tier.name):
            unknown_copies.search(tier, open_store(tier).listing())
            if run.is_acting:
                returned_versions.record()
    schedule_updates.update(settings.RS3GW_LIFECYCLE_DAY_SECONDS, SCHEDULE_SECONDS_MAX)
    if run.is_acting:
        buckets = [bucket for bucket, _ in _moving_buckets(run, transition_targets())]
        run.job.total_bodies = sum(due_keys.count(one, LifecycleAction.MOVE) for one in buckets)
    return True


def _moving_buckets(
    run: JobRun, targets: Mapping[str, StorageClass]
) -> Iterator[tuple[Bucket, RuleSet]]:
    for bucket in selectors.list_buckets():
        rules = rules_transitioning_to(lifecycle_rules(bucket), targets)
        can_move = _can_move(run, rules, targets) and mirror_terms.is_main_for(bucket)
        if can_move and not is_exact_import_open(bucket.name):
            yield bucket, rules


def _can_move(run: JobRun, rules: RuleSet, targets: Mapping[str, StorageClass]) -> bool:
    """Return whether any class of some rules takes objects now."""
    working = {name for name, t in targets.items() if t.uid in run.tiers.keys() - run.failed}
    return bool(rules_transitioning_to(rules, working))


def _move_due(run: JobRun) -> bool:
    targets, now = transition_targets(), clock.utcnow()
    at_bucket, *at_key = run.position or ("",)
    for bucket, rules in _moving_buckets(run, targets) if run.is_acting else ():
        if bucket.name < at_bucket:
            continue
        after = Position(*at_key) if bucket.name == at_bucket else Position()
        for due in chain.from_iterable(due_keys.pages(bucket, LifecycleAction.MOVE, now, after)):
            for group in groups_of_keys(bucket, rules, now, [due.key], skipped=set()):
                for entry, name in transitioned_classes(rules, group, now):
                    tier = targets.get(name)
                    if tier and tier.uid in run.tiers and can_transition(entry, tier):
                        with run.report_errors(tier, f"{bucket}/{entry.key}"):
                            _move(run, entry, tier)
            run.job.done_bodies += 1
            run.job.total_bodies = max(run.job.total_bodies, run.job.done_bodies)
            if not run.advance([bucket.name, *due]):
                return False
            if run.failed and not _can_move(run, rules, targets):
                break
    run.failed.clear()
    return True


def _move(run: JobRun, entry: Entry, tier: StorageClass) -> None:
    former = tiered_bodies.tier_mark(entry.actor, entry.seq)
    # Another node may have moved it since its page was read.
    current = moved_versions.find_live_version(entry.actor, entry.seq)
    if tier.uid in run.failed or current is None or not can_transition(current, tier):
        return
    mark, is_moved = TierMark(former.move + 1, tier.uid, tier.name), False
    copies = moved_versions.copies_made_by_move(entry, mark.move)
    try:
        _upload(run, tier, copies, may_exist=bool(entry.parts))
        is_moved = moved_versions.write_mark(entry, mark)
    finally:
        if not is_moved:
            body_notes.add(tier.uid, (copy.sha256 for copy in copies))
    if is_moved:
        spare_files.free_after_move(
            run, tier, moved_versions.MovedVersion(entry, mark, clock.now())
        )
    run.job.done_bytes = run.job.total_bytes = run.job.done_bytes + entry.size_bytes


def _upload(
    run: JobRun, tier: StorageClass, copies: Mapping[Copy, int], *, may_exist: bool
) -> None:
    store = open_store(tier)
    for copy, size in copies.items():
        # An interrupted move has left some parts there.
        if not (may_exist and store.is_intact(copy, size, run.paced)):
            store.put(copy, size, body_reads.read_body_range(copy.sha256, size, 0, size), run.paced)
            spare_copies.count_if_listed(tier, copy, stored_size(size))
            run.job.moved_bodies += 1
            run.job.moved_bytes += size

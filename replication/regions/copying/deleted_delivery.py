"""The job that sends the versions of `regions.unsent`, and drops them once they have arrived."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from cluster import selectors as cluster_selectors
from replication.core.job_state import JobSpec
from replication.core.rules import Rule, sort_by_priority
from replication.jobs import controls
from replication.jobs.turns import Turn
from replication.log import bucket_owners
from replication.log.errors import ControlError
from replication.log.senders import Sender
from replication.log.status.owed_changes import copying_rule
from replication.models import BucketReplicationConfig, CopyJob, CopyKind, JobState
from replication.regions.copying.job_sender import send_events
from replication.regions.copying.local_versions import to_outgoing_event
from replication.regions.kept_deletes import kept_versions
from replication.regions.unsent import deleted_versions
from replication.regions.unsent.deleted_versions import DeletedVersion
from rs3gw.common import clock, process_state
from rs3gw.common.releases import Level

REASON = "objects were deleted before they were sent"
# After a job that has left versions behind, the next one starts this much later.
RETRY_SECONDS = 60.0
# A route may be without a rule for a moment, while PutBucketReplication replaces its rules.
RULELESS_SECONDS = 60.0
DROP_SECONDS_MAX = 2.0
_ruleless_since: dict[tuple[str, str], float] = process_state.resettable({})


def has_work() -> bool:
    return any(deleted_versions.routes())


def start_due() -> None:
    """Drop the kept versions that no rule wants any more, and start jobs for the others."""
    for region, bucket in list(deleted_versions.routes()):
        rules, route = _rules_of(region, bucket), (region, bucket)
        if rules:
            _ruleless_since.pop(route, None)
        elif (
            clock.monotonic() - _ruleless_since.setdefault(route, clock.monotonic())
            < RULELESS_SECONDS
        ):
            continue
        if _drop_first_unwanted(region, bucket, rules):
            _ruleless_since.pop(route, None)
        elif any(rule.is_enabled and not rule.is_paused for rule in rules):
            _start(JobSpec(kind=CopyKind.DELETED, region=region, bucket=bucket))


def _drop_first_unwanted(region: str, bucket: str, rules: Sequence[Rule]) -> bool:
    """Drop the oldest versions while no rule wants them; return whether none is left."""
    deadline = clock.monotonic() + DROP_SECONDS_MAX
    while first := deleted_versions.page(region, bucket, limit=1):
        if _is_wanted(first[0], rules) or clock.monotonic() > deadline:
            return False
        page = deleted_versions.page(region, bucket)
        _drop(region, bucket, [one for one in page if not _is_wanted(one, rules)])
    return True


def _start(order: JobSpec) -> None:
    last = CopyJob.objects.filter(name=order.name).first()
    ended_at = last.finished_at if last and (last.left or last.state != JobState.DONE) else None
    if ended_at and (clock.utcnow() - ended_at).total_seconds() < RETRY_SECONDS:
        return
    # A node of 0.6.0 does not know this kind of job.
    if not (last and last.is_open) and not cluster_selectors.nodes_below(Level.V0_7_0):
        with suppress(ControlError):
            controls.start(order, REASON)


def send_deleted(turn: Turn[CopyJob], sender: Sender) -> None:
    """Send the kept versions of a bucket until the turn ends or all were tried.

    Raises:
        PeerError: The destination stopped answering; the next turn goes on at the same version.
    """
    job = turn.job
    if not job.total_objects:
        kept = deleted_versions.backlog(job.region, job.bucket)
        job.total_objects, job.total_bytes = kept.changes, kept.size_bytes
    while turn.should_continue():
        page = deleted_versions.page(job.region, job.bucket, job.cursor_key)
        if not page:
            turn.finish()
            return
        done = _send_page(turn, sender, page)
        _drop(job.region, job.bucket, done)
        job.done_objects += len(page)
        job.done_bytes += sum(one.version.size_bytes for one in page)
        job.left += len(page) - len(done)
        job.cursor_key = page[-1].kept_key
        turn.save()


def _send_page(
    turn: Turn[CopyJob], sender: Sender, page: Sequence[DeletedVersion]
) -> list[DeletedVersion]:
    """Send some versions; return those that need not be kept any longer."""
    rules = _rules_of(turn.job.region, turn.job.bucket)
    sent, parcels, unwanted = [], [], []
    for one in page:
        event = one.event()
        rule = copying_rule(bucket_owners.rules_for_event(event, rules), event)
        if rule is not None and not rule.is_paused:
            sent.append(one)
            parcels.append(to_outgoing_event(event, rule))
        elif rules and not _is_wanted(one, rules):
            unwanted.append(one)
    failed = send_events(turn, sender, parcels)
    return [*unwanted, *(one for one in sent if one.version.key not in failed)]


def _is_wanted(kept: DeletedVersion, rules: Sequence[Rule]) -> bool:
    """Return whether a rule owes a version, or will when it is switched on again."""
    event, all_on = kept.event(), [replace(rule, is_enabled=True) for rule in rules]
    return copying_rule(bucket_owners.rules_for_event(event, all_on), event) is not None


def _rules_of(region: str, bucket: str) -> list[Rule]:
    rows = BucketReplicationConfig.objects.filter(region__name=region, bucket=bucket)
    return sort_by_priority(row.to_rule() for row in rows.select_related("region"))


def _drop(region: str, bucket: str, versions: Sequence[DeletedVersion]) -> None:
    keys = [one.kept_key for one in versions]
    kept_versions.drop_page(deleted_versions.stored(region, bucket).filter(key__in=keys))

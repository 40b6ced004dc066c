"""Confirms the last comparison with a paired region for as long as neither region has changed.

A comparison is a job that checks whether another region has everything that the rules copy there.
It reads both indexes, so it should not be repeated without need. Each region therefore reports a
hash of its index entries in its status report. If both hashes and the rules have stayed the same
since before a comparison that found no difference, that result still holds. Confirming it needs no
disk in either region, and postpones the next comparison.
"""

from datetime import datetime, timedelta

from cluster.reports import Section
from replication.log.status import rule_index
from replication.models import CopyJob, CopyKind, JobState, RegionKind, ReplicationRegion
from replication.repair.anti_entropy import index_fingerprint
from rs3gw.common import clock, process_state
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.live_columns import LiveColumns

# The time of a job's last confirmation, which is kept in memory and only rarely written.
CONFIRMATIONS = LiveColumns(CopyJob, "confirmed_at", subject=["name"])
# How old, in seconds, a region's reported hash may get before the region is asked again.
REPORT_FRESH_SECONDS = 60.0
# For each region: the two hashes and the time of the last change of rules, and since when these
# three have stayed the same.
_states: dict[str, tuple[object, datetime]] = process_state.resettable({})


def _age_seconds_max(region: str) -> float | None:
    """Return how old a region's hash may get; None if no rule leads there, so none is needed."""
    is_compared = any(row.name == region for row, *_ in _regions_with_rules())
    return REPORT_FRESH_SECONDS if is_compared else None


SECTION = Section(
    "entries",
    str,
    for_region=lambda _region: index_fingerprint.current_entries_hash(),
    is_kept=True,
    age_seconds_max=_age_seconds_max,
)


def confirm_comparisons() -> None:
    """Renew the confirmation of each region's last comparison, if nothing has changed since."""
    for region, rules_changed_ms, job in _regions_with_rules():
        reported = SECTION.received(region.name)
        theirs, age_seconds = reported.value, reported.age_seconds
        ours = index_fingerprint.entries_hash()
        if not theirs or not ours:
            continue
        state, now = (ours, theirs, rules_changed_ms), clock.utcnow()
        known, since = _states.get(region.name, (None, now))
        if state != known:
            _states[region.name] = state, now
        elif job is not None and job.is_equal and job.started_at > since:
            CONFIRMATIONS.remember(job, confirmed_at=now - timedelta(seconds=age_seconds))


def confirmed_at(job: CopyJob) -> datetime | None:
    """Return when the result of a job's last run was last confirmed, or None if it never was."""
    moment = CONFIRMATIONS.current(job).confirmed_at
    return moment if moment is not None and moment > job.started_at else None


@cached_while_quiet
def _regions_with_rules() -> list[tuple[ReplicationRegion, int, CopyJob | None]]:
    """Return a tuple for each paired region to which enabled rules lead.

    The tuple has the region, the time of the last change of its rules in Unix milliseconds, and its
    finished comparison of all buckets, if there is one.
    """
    rules = rule_index.enabled_rules()
    # One with a phase has compared only a part.
    done = CopyJob.objects.filter(kind=CopyKind.VERIFY, bucket="", state=JobState.DONE, phase="")
    jobs = {job.region: job for job in done}
    paired = ReplicationRegion.objects.filter(kind=RegionKind.RS3GW, is_enabled=True)
    return [
        (region, rules[region.name].changed_at_ms, jobs.get(region.name))
        for region in paired.exclude(sealed_pairing_key="").filter(name__in=rules)
    ]

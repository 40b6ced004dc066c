"""Resends the corrections that a check of release 0.6.0 still owed to other regions.

The check (`recheck`) corrects the versions that 0.5.0 imported wrongly. A region of 0.5.0 refused
the corrections of locked versions, so 0.6.0 noted in the job's `phase` that they must be sent
again. Such a job may still be open after an upgrade. No new job gets that note.
"""

from django.db.models import QuerySet

from replication.core.failure_causes import Cause
from replication.jobs.turns import Turn
from replication.log.sending import operator_actions
from replication.models import (
    Delivery,
    DeliveryState,
    HealingJob,
    TakenState,
    TakenVersion,
)
from rs3gw.importing.objects import version_corrections
from rs3gw.importing.takeover.job_threads import KEYS_PER_STEP
from rs3gw.storage import selectors

# The three values of the job's field `phase`.
# Nothing has to be resent. A new job stays in this phase.
_ALL_ACCEPT = 0
# Some region may have refused a correction, so all corrections must be sent again later.
_MUST_SEND_AGAIN = 1
# The corrections are being resent. The job's `cursor` is the ID of the last `TakenVersion` sent.
_SENDING_AGAIN = 2
# The records of the versions that the check has rewritten: repaired, or marked as wrong.
# The query set is lazy: each `exists` or `filter` on it asks the database anew.
_corrected = TakenVersion.objects.filter(state__in=(TakenState.REPAIRED, TakenState.WRONG))


def postpone_sending(jobs: QuerySet[HealingJob]) -> None:
    """Put off the resending of these jobs, because their check starts again from the beginning.

    The corrections are then resent after the new search for wrong versions has ended.
    """
    jobs.filter(phase=_SENDING_AGAIN).update(phase=_MUST_SEND_AGAIN)


def is_sending_again(job: HealingJob) -> bool:
    """Return whether the check has finished its search, and is resending its corrections."""
    return job.phase == _SENDING_AGAIN


def send_again(turn: Turn[HealingJob]) -> bool:
    """Resend the corrections, by writing each corrected version again so that it is replicated.

    Returns:
        True if all corrections are resent, or if none needs to be. False if the turn has ended.
    """
    job = turn.job
    if job.phase == _ALL_ACCEPT or not _corrected.exists():
        return True
    if job.phase == _MUST_SEND_AGAIN:
        job.phase, job.cursor = _SENDING_AGAIN, ""
        # Replication sets a refused change aside ("parks" it) until someone retries it. Retry the
        # changes that were refused because of a lock, now that the regions accept them.
        refused = Delivery.objects.filter(state=DeliveryState.PARKED, cause=Cause.LOCKED.value)
        operator_actions.retry_all(refused)
    while turn.should_continue():
        last_sent_id = int(job.cursor or 0)
        records = list(_corrected.filter(pk__gt=last_sent_id).order_by("pk")[:KEYS_PER_STEP])
        if not records:
            return True
        for record in records:
            _resend_version(turn, record)
        # A halted turn (paused, cancelled or stopping) may have skipped records, so the cursor
        # stays, and the next turn repeats these records.
        if not turn.is_halted():
            job.cursor = str(records[-1].pk)
    return False


def _resend_version(turn: Turn[HealingJob], record: TakenVersion) -> None:
    """Rewrite a corrected version unchanged, unless it is gone or the turn is halted."""
    bucket = selectors.find_bucket(record.bucket)
    if bucket is None:
        return
    version = selectors.find_entry(bucket, record.key, record.version_id)
    # Another entity tag shows that a client has overwritten the version since.
    if version and version.etag == record.etag and not turn.is_halted():
        version_corrections.write_again(bucket, version)

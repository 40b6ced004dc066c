"""Resends repaired object versions to the regions that refused them while running release 0.5.0.

Release 0.5.0 may have copied objects wrongly from MinIO's drives. A background job, the *check*
(`recheck`), finds those versions and writes each again: with the right bytes, or marked as wrong so
that it is not served. Such a write is a *correction*. Like any write, it is replicated to the
paired regions, which are other rs3gw clusters.

But a region that still runs 0.5.0 refuses new bytes for a version that is protected by Object Lock
or by the bucket's "history" setting, which keeps old versions for some time. The check repairs this
region without waiting for such regions. Its job then stays open until all paired regions are
upgraded, and `send_again` has resent the corrections.

The check's job is a `HealingJob`, which a worker runs in time slices, each called a `Turn`. A
`TakenVersion` is the check's record of one version from MinIO's drives. `@fallback_for` only labels
code that can be removed once no node runs 0.5.0.
"""

from django.db.models import QuerySet

from cluster.errors import PeerError
from cluster.rpc import call
from replication.core.failure_causes import Cause
from replication.jobs.turns import Turn
from replication.log.sending import event_transport, operator_actions
from replication.models import (
    Delivery,
    DeliveryState,
    HealingJob,
    RegionKind,
    ReplicationRegion,
    TakenState,
    TakenVersion,
)
from replication.regions.gate.corrected_versions import ACCEPTS_CORRECTIONS
from replication.regions.sending import region_routes
from rs3gw.common.releases import Level, fallback_for
from rs3gw.importing.objects import version_corrections
from rs3gw.importing.takeover.job_threads import KEYS_PER_STEP
from rs3gw.storage import selectors

# The three values of the job's field `phase`.
# No region was found that might refuse a correction. A job begins in this phase.
_ALL_ACCEPT = 0
# Some region may have refused a correction, so all corrections must be sent again later.
_MUST_SEND_AGAIN = 1
# The corrections are being resent. The job's `cursor` is the ID of the last `TakenVersion` sent.
_SENDING_AGAIN = 2
# The records of the versions that the check has rewritten: repaired, or marked as wrong.
# The query set is lazy: each `exists` or `filter` on it asks the database anew.
_corrected = TakenVersion.objects.filter(state__in=(TakenState.REPAIRED, TakenState.WRONG))


@fallback_for(Level.V0_5_0)
def note_if_resend_needed(job: HealingJob) -> None:
    """Note in the check's job that corrections must be resent, if a region may refuse them now.

    Call this before the check repairs any version. It changes `job`, but does not save it.
    """
    if job.phase == _ALL_ACCEPT and _refusing_regions():
        job.phase = _MUST_SEND_AGAIN


@fallback_for(Level.V0_5_0)
def postpone_sending(jobs: QuerySet[HealingJob]) -> None:
    """Put off the resending of these jobs, because their check starts again from the beginning.

    The corrections are then resent after the new search for wrong versions has ended.
    """
    jobs.filter(phase=_SENDING_AGAIN).update(phase=_MUST_SEND_AGAIN)


@fallback_for(Level.V0_5_0)
def is_sending_again(job: HealingJob) -> bool:
    """Return whether the check has finished its search, and is resending its corrections."""
    return job.phase == _SENDING_AGAIN


@fallback_for(Level.V0_5_0)
def send_again(turn: Turn[HealingJob]) -> bool:
    """Resend the corrections, by writing each corrected version again so that it is replicated.

    Returns:
        True if all corrections are resent, or if none needs to be. False if a later turn has to
        call again: either this turn has ended, or a region still refuses corrections. In the second
        case, the job's error names the region.
    """
    job = turn.job
    if job.phase == _ALL_ACCEPT or not _corrected.exists():
        return True
    if regions := _refusing_regions():
        turn.set_error(
            f"This region is checked. The check stays open until {', '.join(regions)} answers and "
            "runs 0.6.0, because 0.5.0 refuses the right bytes of locked versions."
        )
        return False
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


def _refusing_regions() -> list[str]:
    """Return the names of the enabled, paired regions that are not known to accept corrections."""
    enabled = ReplicationRegion.objects.filter(kind=RegionKind.RS3GW, is_enabled=True)
    # A region is paired if a key for it is stored. "Sealed" means encrypted.
    paired = enabled.exclude(sealed_pairing_key="")
    return [region.name for region in paired if not _accepts(region)]


def _accepts(region: ReplicationRegion) -> bool:
    """Ask a region whether it accepts corrections. No answer counts as a refusal."""
    try:
        # The peer group stands for all nodes of the region, and is called like a single node.
        peer = event_transport.peer_group(region_routes.region_destination(region))
        return call(peer, ACCEPTS_CORRECTIONS, None).get("accepts", False)
    except PeerError:
        return False

"""Sends a mirror's region what it lacks after a restore or a rebuild, whoever wrote it.

The region that is behind reports that until the other one has compared all buckets with it.
"""

from dataclasses import asdict, replace
from typing import Any, NotRequired, TypedDict

from django.db.models import Q

from cluster.peer.serving import Caller, reject_parse_errors, serve
from cluster.rpc import Endpoint, call, json_of
from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.log import registers
from replication.log.sending import event_transport
from replication.models import (
    BucketReplicationConfig,
    CopyJob,
    CopyKind,
    JobState,
    ReplicationRegion,
)
from replication.regions.agreed import (
    known_instances,
    lost_changes,
    mirror_notices,
    mirror_terms,
    region_identity,
)
from replication.regions.agreed.mirror_notices import Kind, Notice
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.copying import local_versions
from replication.regions.mirrors import missed_deletions
from replication.regions.sending import region_routes
from replication.regions.sharing import share_comparison
from replication.regions.standby import unmirrored_deletes
from rs3gw.common import clock, hlc, process_state

# The limits of notices that were stored up to 807d75d1.
LOST_COUNT_MAX = 10_000
LOST_BUCKETS_MAX = 10

LOST_SHOWN_SECONDS = 7 * 86_400
RETRY_SECONDS_MIN = 30.0
# The catch-up for which the shared settings were sent, by region.
_resent_for: dict[str, int] = process_state.resettable({})
# The terms for which this node has forgotten the earlier deletes, by region.
_refilled: dict[str, Mirror] = process_state.resettable({})


class Behind(TypedDict):
    since_ms: int
    is_restored: bool
    has_rejoined: bool
    has_gone_back: NotRequired[bool]
    identity: dict[str, Any]


class CatchUp(TypedDict):
    is_sent: bool
    is_compared: NotRequired[bool]


#: Starts to send a restored or rebuilt region what it lacks, or answers how far that is.
CATCH_UP = Endpoint(
    "POST",
    "/_cluster/mirror/catch-up",
    request=json_of(Behind),
    answer=json_of(CatchUp),
    timeout_seconds=10.0,
    scopes=("pair",),
)


def record_restore() -> None:
    """Note for each mirror that this region was restored, and so lacks later changes."""
    region_identity.record_restore()
    for mirror in mirror_terms.active_mirrors():
        notice = Notice(since_ms=clock.now_ms(), is_restored=True)
        mirror_notices.save_locally(mirror, Kind.BEHIND_HERE, notice)


def request_refill(mirror: Mirror) -> None:
    """Ask a mirror's other region for everything that this one lacks, on a person's word."""
    region_identity.ask_for_lost_changes()
    notice = Notice(since_ms=clock.now_ms(), is_restored=True, has_rejoined=True)
    mirror_notices.save(mirror, Kind.BEHIND_HERE, notice)


def catch_up_with_choice(mirror: Mirror) -> None:
    """Ask for what the other region has exchanged with another instance of this one."""
    standing = known_instances.standing(mirror.region)
    if standing.is_behind:
        request_refill(mirror)
        known_instances.save_standing(mirror.region, replace(standing, caught_up=standing.choice))


def compare_terms(mirror: Mirror, theirs: Mirror) -> None:
    """Note that a restore has brought earlier terms back, and ask again once they are agreed."""
    restore = mirror_notices.read(mirror, Kind.BEHIND_HERE)
    if restore is None or not restore.is_restored:
        return
    is_older = mirror.offer_id != theirs.offer_id and len(mirror.revisions) < len(theirs.revisions)
    if not is_older and mirror_notices.read(mirror, Kind.OLDER_TERMS):
        notice = Notice(
            since_ms=clock.now_ms(), is_restored=True, has_gone_back=restore.has_gone_back
        )
        mirror_notices.save(mirror, Kind.BEHIND_HERE, notice)
    mirror_notices.save(mirror, Kind.OLDER_TERMS, Notice() if is_older else None)


def refill_deleted_objects(mirror: Mirror) -> bool:
    """Ask again for objects that were deleted in uncovered copies; return whether more is to do."""
    if _refilled.get(mirror.region) == mirror:
        return False
    removed, is_done = unmirrored_deletes.forget_some(mirror)
    if removed:
        _request_objects(mirror)
    if is_done:
        _refilled[mirror.region] = mirror
    return not is_done


def _request_objects(mirror: Mirror) -> None:
    earlier = mirror_notices.read(mirror, Kind.BEHIND_HERE)
    is_restored = earlier is not None and earlier.is_open and earlier.is_restored
    notice = Notice(since_ms=clock.now_ms(), is_restored=is_restored)
    mirror_notices.save(mirror, Kind.BEHIND_HERE, notice)


def advance(mirror: Mirror) -> bool:
    """Take the next step of a catch-up in either direction; return whether one is open.

    Raises:
        PeerError: The other region does not answer.
    """
    if not mirror_terms.roles(mirror).is_main:
        # A main region waits for a person: a refill lets the standby write in its name.
        catch_up_with_choice(mirror)
    here, there = (mirror_notices.read(mirror, k) for k in (Kind.BEHIND_HERE, Kind.BEHIND_THERE))
    if there and there.is_open:
        _send_missing(mirror, there)
    if here and here.is_open:
        _report_behind(mirror, here)
    return any(notice and notice.is_open for notice in (here, there))


def _report_behind(mirror: Mirror, notice: Notice) -> None:
    if notice.is_restored and not region_identity.load_own().lost_before_hlc:
        # Restored before 807d75d1: the notice was stored without a new identity.
        region_identity.record_restore()
    if notice.is_restored and _resent_for.get(mirror.region) != notice.since_ms:
        # First, because keys that were deleted since the backup work here until then.
        share_comparison.resend_differing_settings(mirror.region, author="mirror")
        _resent_for[mirror.region] = notice.since_ms
    request = Behind(
        since_ms=notice.since_ms,
        is_restored=notice.is_restored,
        has_rejoined=notice.has_rejoined,
        has_gone_back=notice.has_gone_back,
        identity=asdict(region_identity.load_own()),
    )
    destination = region_routes.region_destination(
        ReplicationRegion.objects.get(name=mirror.region)
    )
    answer = call(event_transport.reachable_client(destination), CATCH_UP, request)
    is_checked = _has_compared_kept_objects(mirror, notice)
    if mirror_notices.read(mirror, Kind.BEHIND_HERE) == notice:
        answered = replace(
            notice,
            is_started=True,
            is_sent=is_checked and answer["is_sent"],
            is_compared=is_checked and answer.get("is_compared", False),
            count=0,
            buckets=(),
        )
        mirror_notices.save(mirror, Kind.BEHIND_HERE, answered)
        if answered.is_sent and answered.is_restored:
            lost_changes.pass_on_to_mirrors(mirror.region)


def _has_compared_kept_objects(mirror: Mirror, notice: Notice) -> bool:
    """Start the job that finds `forgotten_deletes` once per restore; return whether it is done."""
    if not notice.is_restored or notice.has_rejoined:
        return True
    job = _resync_of(mirror)
    if not notice.is_started or job is None or job.state == JobState.CANCELLED:
        _start_resync(mirror)
        return False
    return job.state == JobState.DONE


def _age_seconds(notice: Notice) -> float:
    return (clock.now_ms() - notice.since_ms) / 1000


@serve(CATCH_UP)
def handle_catch_up(caller: Caller, request: Behind) -> CatchUp:
    """Start to send the caller what it lacks, or report how far that is."""
    mirror = mirror_terms.active_mirror_with(caller.region)
    if mirror is None:
        return CatchUp(is_sent=False)
    with reject_parse_errors():
        theirs = region_identity.IDENTITIES.decode(request["identity"])
    region_identity.remember(caller.region, theirs)
    notice = mirror_notices.read(mirror, Kind.BEHIND_THERE)
    # Stored up to 807d75d1: a notice whose lost changes were only counted. They are sent now.
    if notice is None or notice.since_ms != request["since_ms"] or notice.count:
        notice = Notice(
            since_ms=request["since_ms"],
            is_restored=request["is_restored"],
            has_rejoined=request["has_rejoined"],
            has_gone_back=request.get("has_gone_back", False),
        )
        # First, because the job decides by it what to send.
        mirror_notices.save(mirror, Kind.BEHIND_THERE, notice)
        _send_missing(mirror, notice)
        notice = mirror_notices.read(mirror, Kind.BEHIND_THERE) or notice
    return CatchUp(is_sent=notice.is_sent, is_compared=notice.is_compared)


def send_settings_changed_as_standby(mirror: Mirror) -> None:
    """After a fail-over to this region, send the bucket settings that had stayed here."""
    main_ms, job = mirror_terms.taken_over_ms(mirror), _resync_of(mirror)
    if not main_ms or (job and clock.to_ms(job.started_at) >= main_ms):
        return
    period = hlc.pack(mirror_terms.first_standby_ms(mirror)), hlc.pack(main_ms + 1)
    is_local = ~Q(actor__in=list(local_versions.remote_writers()))
    if registers.BUCKET_SETTINGS.exists(is_local, hlc__range=period):
        _start_resync(mirror)


def _resync_of(mirror: Mirror) -> CopyJob | None:
    name = JobSpec(kind=CopyKind.RESYNC, region=mirror.region).name
    return CopyJob.objects.filter(name=name).first()


def _start_resync(mirror: Mirror) -> None:
    job = _resync_of(mirror)
    # A job that is under way may cover buckets outside the mirror too.
    options = job.options if job and job.is_open else {"mirror": True}
    order = JobSpec(kind=CopyKind.RESYNC, region=mirror.region, options=options)
    controls.start(order, f"the mirror with {mirror.region} is catching up", restart=True)


def _send_missing(mirror: Mirror, notice: Notice) -> None:
    if notice.is_sent:
        return
    job = _resync_of(mirror)
    rules = BucketReplicationConfig.objects.filter(region__name=mirror.region, is_mirror=True)
    has_pauses = rules.filter(is_paused=True).exists()
    if notice.has_rejoined and _is_first_copy_open(mirror):
        return
    is_done = job is not None and job.state == JobState.DONE
    # A change that was refused may have depended on one that has arrived since.
    may_help = (
        job is None or job.state == JobState.CANCELLED or (is_done and job.left and job.repaired)
    )
    if not notice.is_started or may_help or (notice.has_paused_rules and not has_pauses):
        _start_resync(mirror)
        _update_notice(
            mirror, notice, replace(notice, is_started=True, has_paused_rules=has_pauses)
        )
    elif has_pauses:
        is_compared = notice.is_compared or is_done
        waiting = replace(notice, has_paused_rules=True, is_compared=is_compared)
        _update_notice(mirror, notice, waiting)
    elif job and is_done and job.left and _is_last_chance(mirror, notice):
        if not notice.is_compared:
            missed_deletions.send(mirror)
            _update_notice(mirror, notice, replace(notice, is_compared=True))
        waited_seconds = (clock.utcnow() - (job.worked_at or job.started_at)).total_seconds()
        if waited_seconds > max(RETRY_SECONDS_MIN, _age_seconds(notice) / 4):
            _start_resync(mirror)
    elif is_done:
        missed_deletions.send(mirror)
        _update_notice(mirror, notice, replace(notice, is_sent=True))


def _is_last_chance(mirror: Mirror, notice: Notice) -> bool:
    """Return whether a refill must stay open for what is left: a standby cannot send it later."""
    is_recent = _age_seconds(notice) < LOST_SHOWN_SECONDS
    return notice.is_restored and is_recent and not mirror_terms.roles(mirror).is_main


def _is_first_copy_open(mirror: Mirror) -> bool:
    """Return whether the jobs of a mirror's new rules are still sending the same objects."""
    jobs = CopyJob.objects.filter(kind=CopyKind.BACKFILL, state=JobState.RUNNING, last_error="")
    return jobs.filter(region=mirror.region).exists()


def _update_notice(mirror: Mirror, before: Notice, after: Notice) -> None:
    if mirror_notices.read(mirror, Kind.BEHIND_THERE) == before:
        mirror_notices.save(mirror, Kind.BEHIND_THERE, after)

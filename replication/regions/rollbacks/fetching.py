"""Fetches what a region has lost by going back in time: first shared settings, then objects.

A mirror's other region sends the objects as it does after a restore. Any other region runs its
rules to this one again, and returns this region's lost writes from its unchanged copies.
"""

import logging
from contextlib import suppress
from dataclasses import asdict, replace
from http import HTTPStatus
from typing import Any, TypedDict

from cluster import conf
from cluster.errors import PeerError, PeerRefused
from cluster.peer.serving import Caller, reject_parse_errors, serve
from cluster.rpc import Endpoint, call, json_of
from cluster.services import hooks, joining
from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.log.status import member_progress, selectors, unasked_regions
from replication.models import CopyKind, JobState, ReplicationRegion
from replication.regions.agreed import (
    lost_changes,
    mirror_notices,
    mirror_terms,
    region_identity,
    rollback_inquiry,
    rollback_records,
)
from replication.regions.agreed.mirror_notices import Kind, Notice
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.agreed.rollback_records import Rollback
from replication.regions.copying import job_scheduler
from replication.regions.copying.refill_rules import RETURNS
from replication.regions.failover import report_exchange
from replication.regions.read_through import region_requests
from replication.regions.rollbacks import at_start
from replication.regions.sharing import share_comparison
from replication.regions.sync_status import region_watch
from replication.regions.sync_status.core.region_contact import ContactState
from rs3gw.common import clock, identity
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.errors import SealError
from rs3gw.common.releases import Level, fallback_for

logger = logging.getLogger(__name__)
# After this long, a setting that still differs is one that this region refuses.
SETTINGS_MS_MAX = 300_000
_paired = cached_while_quiet(at_start.paired_regions)


class Lost(TypedDict):
    identity: dict[str, Any]
    buckets: list[str]


class Sent(TypedDict):
    is_sent: bool


#: Starts to send a region that has gone back in time what the rules owe it, and its own lost writes
#: in the copies of its `buckets`; or answers whether that `is_sent`.
SEND_AGAIN = Endpoint(
    "POST",
    "/_cluster/pair/send-again",
    request=json_of(Lost),
    answer=json_of(Sent),
    timeout_seconds=10.0,
    scopes=("pair",),
)


def advance() -> bool:
    """Ask the regions that were silent, and take the next steps; return whether more is to do."""
    if not unasked_regions.read() and not rollback_records.open_records():
        return False
    _ask_those_that_answer()
    if any(one.writer == identity.load().actor for one in rollback_records.open_records()):
        # The other region returns nothing in the name of a writer that still runs.
        renew = joining.rejoin_as_new if conf.is_enabled() else hooks.renew_writer_id
        renew()
    if rollback_records.open_records() and member_progress.is_active_member():
        rollback_records.publish_local()
        for one in rollback_records.open_records():
            if job_scheduler.is_assigned_to_this_node(one.name, one.node_id):
                try:
                    _fetch(one, _paired().get(one.region))
                except (PeerError, SealError) as error:
                    logger.info("%s sends nothing yet: %s", one.region, error.message)
    return True


def _ask_those_that_answer() -> None:
    contacts = region_watch.contacts()
    for name in unasked_regions.read():
        if name in contacts and contacts[name].state is not ContactState.SILENT:
            with suppress(PeerError, KeyError):
                rollback_inquiry.ask_if_due(name, at_start.clients_of(_paired()[name]))
        elif name not in contacts and name not in _paired():
            unasked_regions.remove(name)


def _fetch(record: Rollback, region: ReplicationRegion | None) -> None:
    if region is None:
        rollback_records.close(record)
        return
    kept = region_identity.load_own().kept
    if not record.asked_ms or any(kept.get(actor, 0) > seq for actor, seq in record.kept.items()):
        # In the second case, a member has asked without knowing of this node's losses.
        record = _begin_new_life(record)
    if not region.is_enabled:
        if not record.is_waived:
            rollback_records.save(replace(record, is_waived=True))
    elif record.has_settings or _have_settings_arrived(record):
        if not record.has_settings:
            rollback_records.save(record := replace(record, has_settings=True))
        if _have_objects_arrived(record):
            _finish(record)


def _have_objects_arrived(record: Rollback) -> bool:
    if mirror := mirror_terms.active_mirror_with(record.region):
        return _is_mirror_refilled(record, mirror)
    if is_sent := _is_sent_again(record):
        lost_changes.pass_on_to_mirrors(record.region)
    return is_sent


def _finish(record: Rollback) -> None:
    if record.region in report_exchange.partners():
        # A fail-over may have made this region the standby since its snapshot.
        report_exchange.exchange_reports(record.region)
    logger.warning("%s has sent what this region had lost", record.region)
    rollback_records.close(record)


def _begin_new_life(record: Rollback) -> Rollback:
    records = rollback_records.open_records()
    region_identity.ask_for_lost_changes({a: seq for one in records for a, seq in one.kept.items()})
    rollback_records.save(record := replace(record, asked_ms=clock.now_ms()))
    return record


def _have_settings_arrived(record: Rollback) -> bool:
    if not (outdated := share_comparison.outdated_settings(record.region)):
        return True
    if not record.resent_ms:
        share_comparison.resend_differing_settings(record.region, author="rollback", only=outdated)
        rollback_records.save(record := replace(record, resent_ms=clock.now_ms()))
    return clock.now_ms() - record.resent_ms > SETTINGS_MS_MAX


def _is_mirror_refilled(record: Rollback, mirror: Mirror) -> bool:
    notice = mirror_notices.read(mirror, Kind.BEHIND_HERE)
    if notice is None or not notice.is_restored or notice.since_ms < record.asked_ms:
        since_ms = max(clock.now_ms(), record.asked_ms)
        asked = Notice(since_ms=since_ms, is_restored=True, has_gone_back=True)
        mirror_notices.save(mirror, Kind.BEHIND_HERE, asked)
        return False
    return notice.is_sent or notice.is_compared


def _is_sent_again(record: Rollback) -> bool:
    buckets = sorted(lost_changes.buckets_copied_unchanged(record.region))
    request = Lost(identity=asdict(region_identity.load_own()), buckets=buckets)
    try:
        return call(region_requests.region_peer_group(record.region), SEND_AGAIN, request)[
            "is_sent"
        ]
    except PeerRefused as error:
        if _cannot_send_again(error):
            return True
        raise


@fallback_for(Level.V0_6_0)
def _cannot_send_again(error: PeerRefused) -> bool:
    """Return whether the other region's release is too old to be asked for lost changes.

    Such a region sends them when it sees this region's new identity, but does not report that.
    """
    return error.status == HTTPStatus.NOT_FOUND


@serve(SEND_AGAIN)
def handle_request(caller: Caller, request: Lost) -> Sent:
    """Start to send the caller what it has lost, or report whether that is done."""
    with reject_parse_errors():
        theirs = region_identity.IDENTITIES.decode(request["identity"])
    region_identity.remember(caller.region, theirs)
    options = {RETURNS: request["buckets"], "identity": theirs.id}
    order = JobSpec(kind=CopyKind.RESYNC, region=caller.region, options=options)
    job = selectors.find_copy_job(order.name)
    if job is None or job.options != options or job.state == JobState.CANCELLED:
        controls.start(order, f"{caller.region} has gone back in time", restart=True)
        return Sent(is_sent=False)
    return Sent(is_sent=job.state == JobState.DONE)

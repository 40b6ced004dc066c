"""Exchanges the state of a mirror with the other region, and completes its shares."""

import logging
from dataclasses import asdict, replace
from typing import Any, TypedDict

from django.conf import settings

from cluster.errors import PeerError
from cluster.peer.serving import Caller, reject_parse_errors, serve
from cluster.rpc import JSON_OBJECT, Endpoint, call, json_of
from replication.log.sending import event_transport
from replication.models import ReplicationRegion
from replication.regions.agreed import mirror_notices, region_identity
from replication.regions.agreed.mirror_notices import Kind, Notice
from replication.regions.core.shares import MIRROR_SHARES
from replication.regions.mirrors import (
    core,
    mirror_states,
    preconditions,
    region_catch_up,
    returning_regions,
)
from replication.regions.mirrors.core import State
from replication.regions.sending import region_routes
from replication.regions.sharing import share_agreements
from rs3gw.audit import services as audit
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import audit_trail

logger = logging.getLogger(__name__)
REFUSAL_CHARS_MAX = 500
# Each node of the other region knows of a new mirror by then.
KNOWN_AFTER_MS = 60_000


class StateAnswer(TypedDict):
    """`refusal` says why the offer in the request was not stored, or this region's withdrawn."""

    state: dict[str, Any]
    refusal: str


def _message(region: str, state: State) -> dict[str, Any]:
    sent = replace(
        state,
        last_mirror_ms=returning_regions.last_mirror_ms(region),
        is_unfilled=returning_regions.is_unfilled(region),
    )
    return {**sent.to_json(), "identity": asdict(region_identity.load_own())}


def _read_message(region: str, message: dict[str, Any]) -> State:
    """Return another region's state, and store its identity before anything is sent there."""
    region_identity.remember(region, region_identity.IDENTITIES.decode(message["identity"]))
    return core.parse_state(region, message)


#: Exchanges what both know of their mirror: the accepted `mirror`, an `offer`, and the IDs that
#: have `ended`. `refusal` says why the offer is not stored.
MIRROR_STATE = Endpoint(
    "POST",
    "/_cluster/mirror",
    request=JSON_OBJECT,
    answer=json_of(StateAnswer),
    timeout_seconds=10.0,
    scopes=("pair",),
)


@serve(MIRROR_STATE)
def handle_state(caller: Caller, message: dict[str, Any]) -> StateAnswer:
    """Merge the other region's state, and answer this one's."""
    with reject_parse_errors():
        theirs = _read_message(caller.region, message)
    refusal = merge_state(caller.region, theirs)
    return {"state": _message(caller.region, mirror_states.read(caller.region)), "refusal": refusal}


def merge_state(region: str, theirs: State) -> str:
    """Store what follows from another region's state; return why an offer is refused, or ""."""
    own, ours, refusal = settings.RS3GW_REGION, mirror_states.read(region), ""
    if theirs.open_offer and theirs.open_offer.origin == region:
        refusal = preconditions.pair_refusal_reason(region, is_origin=False)
        if returning_regions.has_forgotten(theirs, returning_regions.describe_last_mirror(region)):
            refusal = returning_regions.wrong_direction(behind=region, ahead=own)
    heard, kept = replace(theirs, offer=None) if refusal else theirs, ours
    if ours.open_offer and ours.open_offer.origin == own:
        # What was true at the offer may have changed before the accept.
        problem = preconditions.pair_refusal_reason(region, is_origin=True)
        kept, refusal = ours.without_offer() if problem else ours, problem or refusal
    merged = core.merge(kept, heard, own=own, region=region, now_ms=clock.now_ms())
    if merged != ours:
        author = f"region {region}"
        with audit_trail.collect_changes() as changes:
            mirror_states.save(region, ours, merged, author=author)
        action = _describe_change(ours, merged)
        audit.record(audit.Action(who=author, via="api", action=action, changes=changes))
    return refusal


def _describe_change(before: State, after: State) -> str:
    """Return what the other region has done, for the audit log."""
    if before.mirror and not after.mirror:
        return "ended the mirror"
    if after.mirror and after.mirror != before.mirror:
        if before.mirror and core.without_standbys(before.mirror) == core.without_standbys(
            after.mirror
        ):
            return "updated the mirror's list of other standbys"
        is_accepted = before.mirror is None or before.mirror.offer_id != after.mirror.offer_id
        return "accepted the mirror" if is_accepted else "narrowed the mirror"
    return "offered a mirror" if after.open_offer else "the offer of a mirror has ended"


def send_state(region: ReplicationRegion, ours: State) -> tuple[State, str]:
    """Return the other region's state, and why it refuses the offer; raises `PeerError`."""
    client = event_transport.reachable_client(region_routes.region_destination(region))
    answer = call(client, MIRROR_STATE, _message(region.name, ours))
    try:
        return _read_message(region.name, answer["state"]), answer["refusal"][:REFUSAL_CHARS_MAX]
    except ValueError:
        raise PeerError from None


def synchronize(region: ReplicationRegion, *, author: str) -> None:
    """Bring both regions to the same state and shares; raises `PeerError`."""
    before = mirror_states.read(region.name)
    theirs = send_state(region, before)[0]
    merge_state(region.name, theirs)
    mirror = mirror_states.read(region.name).mirror
    if mirror and clock.now_ms() > mirror.since_ms + KNOWN_AFTER_MS:
        is_known = theirs.mirror is not None and theirs.mirror.since_ms >= mirror.since_ms
        mirror_notices.save(mirror, Kind.UNKNOWN_THERE, None if is_known else Notice())
    if mirror and theirs.mirror and mirror.mirror_id == theirs.mirror.mirror_id:
        region_catch_up.compare_terms(mirror, theirs.mirror)
    ours, their_shares = share_agreements.offered_shares(region.name)
    if mirror is None:
        if before.mirror or not before.open_offer:
            share_agreements.exchange_offers(region, author=author)
    elif theirs.mirror and not all(one in ours and one in their_shares for one in MIRROR_SHARES):
        # The region that hears last of the agreement sends its accounts last, so they win where
        # both have one with the same name. That must be the origin.
        share_agreements.exchange_offers(region, author=author)
        mirror_states.offer_shares(region.name, author=author)
        share_agreements.exchange_offers(region, author=author)


def synchronize_all() -> None:
    """Catch up with regions that changed a mirror or offer while they were cut off."""
    states = mirror_states.read_all()
    for name, region in preconditions.paired_regions().items() if states else ():
        if name in states and (states[name].mirror or states[name].open_offer):
            try:
                synchronize(region, author="mirror")
            except Rs3gwError as error:
                logger.debug("the mirror with %s was not synchronized: %s", name, error.message)

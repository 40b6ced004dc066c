"""Handles requests of paired regions, and members' requests for traces and conflict strategies."""

import hashlib
from typing import Any
from uuid import UUID

from django.conf import settings

from cluster.peer.serving import Caller, RequestRefused, reject_parse_errors, serve
from cluster.services import disk_space
from replication.log.errors import ControlError
from replication.log.member_endpoints import CANARY, CANARY_PROBE_BYTES
from replication.log.peer_views import UnknownBucket
from replication.regions.agreed import known_instances
from replication.regions.connections import key_replacement, pairing
from replication.regions.copying import copy_answers
from replication.regions.mirrors import mirror_steps
from replication.regions.region_endpoints import (
    CHECK_INVITATION,
    COPIES,
    NEXT_KEY,
    PAIR,
    RULES,
    SHARES,
    SPACE,
    STRATEGY,
    TRACE,
    Addresses,
    PairAnswer,
    PairRequest,
    RuleList,
    SealedKey,
    StrategyQuery,
)
from replication.regions.sharing import share_agreements
from replication.regions.sync_status import topology
from replication.regions.sync_status.core.rule_loops import edges_visible_to
from replication.regions.tracing import key_trace
from rs3gw.common.errors import SealError
from rs3gw.storage import selectors, write_health
from rs3gw.storage.disks import disk_reserve

CANARY_BYTES_MAX = 512 * 1024


class CanaryTooLarge(RequestRefused):
    code = "BadCanary"
    status = 413
    default_message = f"A canary has at most {CANARY_BYTES_MAX} bytes."


class CanaryLost(RequestRefused):
    code = "BadCanary"
    status = 500
    default_message = "The test data was written but cannot be read back."


@serve(COPIES)
def copies(caller: Caller, question: dict[str, Any]) -> dict[str, Any]:
    """Return whether a range of keys is the same here, or which items are missing."""
    with reject_parse_errors():
        return copy_answers.handle_comparison(caller.region, question)


@serve(CHECK_INVITATION)
def check_invitation(_: Caller, __: None) -> Addresses:
    """Return this region's endpoints without using up the token."""
    return {"endpoints": pairing.local_endpoints()}


@serve(PAIR, {ControlError: 409, pairing.NotInvited: 409})
def pair(caller: Caller, request: PairRequest) -> PairAnswer:
    """Pair with a region that has a token."""
    invite_id = caller.scope.partition(":")[2]
    mirror_steps.check_before_pairing(invite_id, request["region"], request.get("last_mirror"))
    with reject_parse_errors():
        answer = pairing.accept_region(
            invite_id,
            region=request["region"],
            endpoints=request["endpoints"],
            shares=request["shares"],
            uses_tls=request.get("uses_tls", False),
        )
    known_instances.note_paired_instance(request["region"], request.get("instance", ""))
    mirror_steps.offer_after_pairing(invite_id, request["region"], request.get("last_mirror"))
    return answer


@serve(NEXT_KEY, {SealError: 400, ControlError: 409})
def next_key(caller: Caller, request: SealedKey) -> None:
    """Accept the next key of a paired region."""
    with reject_parse_errors():
        key = pairing.unseal_next_key(caller.region, request["key"])
    key_replacement.require_turn(caller.region)
    pairing.accept_next_key(caller.region, key, author=f"region {caller.region}")


@serve(SHARES)
def shares(caller: Caller, offer: dict[str, Any]) -> dict[str, Any]:
    """Record the settings that a paired region offers to share; return this region's offer."""
    return dict(share_agreements.receive_offer(caller.region, offer))


@serve(SPACE)
def space(_: Caller, __: None) -> int | None:
    """Return the free space for bodies in bytes; None if they are at an S3 endpoint."""
    if settings.RS3GW_BODY_STORE == "s3":
        return None
    return disk_space.measure()[0]


@serve(CANARY)
def canary(_: Caller, data: bytes) -> str:
    """Test a write to disk and database, and return the hash of the bytes.

    For `CANARY_PROBE_BYTES` it only checks that it could write, so that an idle disk sleeps on.
    """
    if len(data) > CANARY_BYTES_MAX:
        raise CanaryTooLarge
    if len(data) == CANARY_PROBE_BYTES:
        write_health.require_writable_data_directory()
        if disk_reserve.has_free_space() and not write_health.problem():
            return hashlib.sha256(data).hexdigest()
    if write_health.passes_bodies_on() and not write_health.problem():
        return hashlib.sha256(data).hexdigest()
    if not write_health.write_and_read_back(data):
        raise CanaryLost
    return hashlib.sha256(data).hexdigest()


@serve(RULES)
def rules(caller: Caller, _: None) -> RuleList:
    """Return this region's rules for buckets that it has in common with the caller."""
    return {
        "rules": [
            edge.to_json() for edge in edges_visible_to(caller.region, topology.local_edges())
        ]
    }


@serve(STRATEGY)
def strategy(_: Caller, query: StrategyQuery) -> str:
    """Return the strategy by which all conflicts of a bucket are decided here, as text."""
    with reject_parse_errors():
        incarnation = str(UUID(query["bucket"]))
    bucket = selectors.find_incarnation(incarnation)
    if bucket is None:
        raise UnknownBucket
    return bucket.resolution_in_force


@serve(TRACE)
def trace(caller: Caller, query: dict[str, Any]) -> dict[str, Any]:
    """Give a member the full trace of a key, and another region only the served version."""
    with reject_parse_errors():
        if not caller.is_member:
            return key_trace.handle_region_query(caller.region, query)
        version_id = query["version_id"]
        question = key_trace.TraceQuery(
            bucket=str(query["bucket"]),
            key=str(query["key"]),
            version_id=None if version_id is None else str(version_id),
        )
    return dict(key_trace.local_report(question))

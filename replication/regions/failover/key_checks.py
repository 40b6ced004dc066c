"""Asks nodes and regions about encryption keys, before this region takes over or erases one."""

from typing import TypedDict

from django.conf import settings

from cluster import selectors as cluster
from cluster.errors import PeerError, PeerTooOld
from cluster.peer.serving import Caller, serve
from cluster.rpc import EMPTY, Endpoint, call_many, json_of
from replication.log.errors import ControlError
from replication.regions.agreed import pairing_keys
from replication.regions.core.shares import Share
from replication.regions.read_through.region_requests import call_region, serve_encrypted
from rs3gw.common import identity
from rs3gw.common.crypto import named_keys
from rs3gw.common.errors import SealError

NAMES_SHOWN = 5
OBJECTION_CHARS_MAX = 300


class Erasure(TypedDict):
    key_id: str
    asked_ms: int


class Objection(TypedDict):
    reason: str


#: Tries each enabled encryption key, and answers why it fails for those that do.
TRY_KEYS = Endpoint(
    "GET",
    "/_cluster/encryption-keys",
    request=EMPTY,
    answer=json_of(dict[str, str]),
    timeout_seconds=20.0,
)
#: Answers why an encryption key must not be erased; an empty `reason` agrees.
MEMBER_OBJECTION = Endpoint(
    "POST",
    "/_cluster/encryption-keys/erasure",
    request=json_of(Erasure),
    answer=json_of(Objection),
    timeout_seconds=20.0,
)
#: Answers why a region with the same encryption keys must not erase one.
REGION_OBJECTION = Endpoint(
    "POST",
    "/_cluster/pair/key-erasure",
    request=json_of(Erasure),
    answer=json_of(Objection),
    timeout_seconds=20.0,
    scopes=("pair",),
)


def regions_with_keys() -> list[str]:
    """Return the other regions that have this region's keys."""
    return sorted(pairing_keys.partners(Share.USERS).keys() & pairing_keys.sharing_regions())


@serve(MEMBER_OBJECTION)
def handle_member_question(_: Caller, erasure: Erasure) -> Objection:
    return _own_objection(erasure)


@serve_encrypted(REGION_OBJECTION)
def handle_region_question(region: str, erasure: Erasure) -> Objection:
    if region not in regions_with_keys():
        return Objection(reason="It no longer shares users. Stop sharing them here too.")
    return _own_objection(erasure)


def _own_objection(erasure: Erasure) -> Objection:
    return Objection(reason=named_keys.service().objection(erasure["key_id"], erasure["asked_ms"]))


def first_objection(erasure: Erasure) -> str:
    """Return "" if all members and regions agree. A silent one may know of a cancellation."""
    replies = call_many(cluster.registered_peers(), MEMBER_OBJECTION, erasure)
    for node, failure in sorted(replies.errors.items()):
        return _describe_silence(node, failure)
    for node, answer in sorted(replies.answers.items()):
        if answer["reason"]:
            return f"{node} does not agree: {answer['reason']}"
    for region in regions_with_keys():
        try:
            reason = call_region(region, REGION_OBJECTION, erasure)["reason"]
        except (PeerError, SealError) as error:
            return _describe_silence(region, error)
        if reason:
            return f"{region} does not agree: {reason[:OBJECTION_CHARS_MAX]}"
    return ""


def _describe_silence(name: str, error: Exception) -> str:
    if isinstance(error, PeerTooOld):
        return f"It waits for {name} to be upgraded."
    return f"It waits for {name}, which does not answer. If that is lost for good, remove it."


@serve(TRY_KEYS)
def handle_trial(_: Caller, __: None) -> dict[str, str]:
    return named_keys.service().try_on_this_node()


def require_usable() -> None:
    """Raise `ControlError` unless each node that is up can use each enabled key."""
    if not named_keys.exist():
        return
    replies = call_many([node for node in cluster.routable() if not node.is_self], TRY_KEYS, None)
    own = named_keys.service().try_on_this_node()
    for node, problems in {identity.load().node_id: own, **replies.answers}.items():
        if names := sorted(problems)[:NAMES_SHOWN]:
            raise ControlError(
                f"{node} in {settings.RS3GW_REGION} cannot use these encryption keys: "
                f"{', '.join(names)}. {problems[names[0]]} Correct that, or disable the keys."
            )
    if silent := ", ".join(sorted(replies.errors)):
        raise ControlError(f"The encryption keys could not be tried on {silent}. Try again.")

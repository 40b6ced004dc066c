"""Admits only the followed instance of each paired region, and decides about any other.

A new instance replaces the followed one, unless that still answers. One that was replaced comes
back only by a person's choice. A refused node keeps its changes, as it does during an outage.
"""

import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TypedDict

from django.conf import settings

from cluster import selectors as cluster
from cluster.core.node import Lifecycle
from cluster.core.removed_nodes import BY_RESTORE, Removal
from cluster.errors import OtherInstance, PeerError, PeerRefused
from cluster.peer.instance_door import INTRODUCTION_PATH, Visitor
from cluster.rpc import Endpoint, call_many, json_of
from cluster.rpc.calls import Replies
from cluster.rpc.membership_endpoints import PING
from replication.log.sending import event_transport, link_breakers
from replication.models import ReplicationRegion
from replication.regions.agreed import known_instances
from replication.regions.core.instance_lines import Card, Refused, State, judge
from replication.regions.read_through import region_requests
from replication.regions.sending import region_routes
from rs3gw.common import clock, identity, process_state
from rs3gw.common.errors import Rs3gwError

logger = logging.getLogger(__name__)
MEET_AGAIN_SECONDS = 5.0
MEMBER_SECONDS = 1.0
REFUSED_MAX = 64
_met_at: dict[tuple[str, str], float] = process_state.resettable({})


class InstanceUnknown(Rs3gwError):
    code = "InstanceUnknown"
    retryable = True
    default_message = "It is not clear yet which instance of its region the sender belongs to."


class InstanceDoubted(InstanceUnknown):
    code = "InstanceDoubted"
    default_message = "Changes wait until an admin there chooses one: `rs3gw instances`."


class InstanceGivenUp(InstanceUnknown):
    code = "InstanceGivenUp"
    default_message = "An admin there has chosen the other one: `rs3gw instances`."


class Stranger(TypedDict):
    node_id: str
    card: str


class Introduction(TypedDict):
    node_id: str
    card: str
    has_member: bool


#: Answers this node's instance, whichever is wanted, and whether the described node is one of its
#: running members.
INTRODUCE = Endpoint(
    "POST",
    INTRODUCTION_PATH,
    request=json_of(Stranger),
    answer=json_of(Introduction),
    timeout_seconds=2.5,
    scopes=("pair",),
)


@region_requests.serve_encrypted(INTRODUCE)
def introduce(_: str, stranger: Stranger) -> Introduction:
    return Introduction(
        node_id=identity.load().node_id,
        card=known_instances.own_card().to_text(),
        has_member=_is_running_member(stranger["node_id"], Card.from_text(stranger["card"])),
    )


def _is_running_member(node_id: str, card: Card) -> bool:
    node = cluster.member(node_id)
    if node is None or node.lifecycle == Lifecycle.LEFT:
        return False
    is_same = (node.actor, known_instances.as_on_card(node.address)) == (card.writer, card.address)
    if not is_same or node.is_self:
        return is_same
    return bool(call_many([node], PING, None, timeout_seconds=MEMBER_SECONDS).answers)


def admit(visitor: Visitor) -> None:
    """Raise `InstanceUnknown` unless a node belongs to the followed instance of its region."""
    region, card = visitor.region, Card.from_text(visitor.card)
    name = card.instance
    if visitor.former_key:
        name = known_instances.unpaired_name(name, visitor.former_key)

    def is_followed() -> bool:
        followed = known_instances.followed(region)
        return not visitor.former_key and card.instance == followed.instance

    # A node that cannot write its registers still admits and refuses.
    with suppress(Rs3gwError):
        if not visitor.former_key:
            _notice_reunion(region, card)
        if not is_followed() and name not in known_instances.refused(region):
            _meet(visitor, card, name)
    if is_followed():
        return
    if refused := known_instances.refused(region).get(name):
        raise InstanceGivenUp if refused.is_given_up else InstanceDoubted
    raise InstanceUnknown


def _notice_reunion(region: str, card: Card) -> None:
    """End a doubt about members that were only cut off from each other, and now agree."""
    for name, one in known_instances.refused(region).items():
        if one.is_given_up or not card.writer:
            continue
        is_same_node = (card.writer, card.address) == (one.card.writer, one.card.address)
        if card.instance == known_instances.followed(region).instance:
            if is_same_node and card.writer != one.witness:
                known_instances.save_refused(region, name, None)
        elif card.instance == name and card.writer == one.witness != one.card.writer:
            known_instances.follow(region, card)


def _meet(visitor: Visitor, card: Card, name: str) -> None:
    region, now = visitor.region, clock.monotonic()
    row = ReplicationRegion.objects.filter(name=region).first()
    if row is None or now - _met_at.get((region, name), float("-inf")) < MEET_AGAIN_SECONDS:
        return
    if len(_met_at) > REFUSED_MAX:
        _met_at.clear()
    _met_at[region, name] = now
    followed = known_instances.followed(region)
    replies = _ask(row, Stranger(node_id=visitor.node_id, card=visitor.card))
    if followed != known_instances.followed(region):
        return
    cards = {Card.from_text(one["card"]): one["has_member"] for one in replies.answers.values()}
    witnesses = [one for one in cards if one.instance == followed.instance]
    if any(cards[one] for one in witnesses):
        return
    is_unpaired = bool(visitor.former_key)
    verdict = judge(followed, card, is_followed_alive=bool(witnesses), is_unpaired=is_unpaired)
    if verdict is State.FOLLOWED:
        logger.info("%s was restored, and is now the instance %s", region, name)
        known_instances.follow(region, card)
        link_breakers.probe_soon(link_breakers.region_key(region))
    elif verdict is State.DOUBTED:
        witness = witnesses[0].writer if witnesses else 0
        found = Refused(card=card, node_id=visitor.node_id, witness=witness)
        _doubt(region, name, replace(found, is_unpaired=is_unpaired))


def _doubt(region: str, name: str, found: Refused) -> None:
    if len(known_instances.refused(region)) < REFUSED_MAX:
        logger.error("%s runs twice: its node %s is refused", region, found.node_id)
        known_instances.save_refused(region, name, replace(found, met_ms=clock.now_ms()))


def _ask(
    region: ReplicationRegion, stranger: Stranger, addresses: Sequence[str] = ()
) -> Replies[Introduction]:
    known = region_routes.region_destination(region)
    anyone = replace(known, instances=None, addresses=tuple(addresses) or known.addresses)
    endpoint = region_requests.encrypted_endpoint(region.name, INTRODUCE)
    return call_many(event_transport.peer_clients(anyone), endpoint, stranger)


def learn_from_errors(region: ReplicationRegion, errors: Mapping[str, PeerError]) -> State | None:
    """Meet the other instances that have answered calls; return this one's state if refused."""
    if others := [address for address, one in errors.items() if isinstance(one, OtherInstance)]:
        for answer in _ask(region, Stranger(node_id="", card=""), others).answers.values():
            with suppress(InstanceUnknown):
                admit(Visitor(region.name, answer["node_id"][:64], answer["card"]))
    codes = {one.peer_code for one in errors.values() if isinstance(one, PeerRefused)}
    if InstanceGivenUp.code in codes:
        return State.GIVEN_UP
    return State.DOUBTED if InstanceDoubted.code in codes else None


def meet_removed_node(removal: Removal) -> None:
    """Note that a member runs which the restore of this region has taken for lost."""
    region, name = settings.RS3GW_REGION, f"{removal.actor:016x}"
    if removal.removed_by.startswith(BY_RESTORE) and name not in known_instances.refused(region):
        namesake = cluster.snapshot().rows.get(removal.node_id)
        found = Refused(card=Card(writer=removal.actor), node_id=removal.node_id)
        with suppress(Rs3gwError):
            _doubt(region, name, replace(found, witness=namesake.actor if namesake else 0))

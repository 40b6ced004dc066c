"""Exchanges the addresses of the members with each paired region.

One request tells the other side, asks it, and tests an address: only a node with the pairing key
can answer it. A request only adds addresses, so a region whose only node has moved is found again.
Answers also remove them.
"""

import math
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import NotRequired, TypedDict

from cluster import certificates
from cluster import selectors as cluster
from cluster.core.node import Lifecycle
from cluster.peer.serving import Caller, RequestRefused, serve
from cluster.rpc import Endpoint, call_many, json_of, text_of
from cluster.rpc.calls import Replies
from replication.log.sending import event_transport, link_breakers
from replication.models import RegionKind, ReplicationRegion
from replication.regions import address_checks
from replication.regions.agreed import known_instances, mirror_terms, pairing_keys, tls_links
from replication.regions.connections import instance_meetings
from replication.regions.core.instance_lines import State
from replication.regions.core.node_addresses import KnownAddresses
from replication.regions.read_through import region_requests
from replication.regions.sending import address_file, region_routes
from replication.regions.sharing import share_comparison
from rs3gw.common import clock, process_state
from rs3gw.common.background_tasks.steps import run_steps
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.errors import Rs3gwError, SealError
from rs3gw.common.prepared_query import prepared

REFRESH_SECONDS = 30.0
# An address that has never answered is tried ever more rarely, as long as another one answers.
RETRY_SECONDS_MAX = 600.0
_SERVING = (Lifecycle.ACTIVE, Lifecycle.LEAVING)


class MemberList(TypedDict):
    """The addresses of a region's nodes, and of those that have left it.

    Attributes:
        tls: The mode with which all its nodes insist on TLS.
        calls_with_tls: It never calls the receiver's region without TLS.
        has_rival: It has met a second instance of the receiver's region.
        choice: Changes when a person there has chosen the receiver in place of another instance.
    """

    members: list[str]
    left: list[str]
    tls: NotRequired[str]
    calls_with_tls: NotRequired[bool]
    has_rival: NotRequired[bool]
    choice: NotRequired[str]


#: Takes and answers the addresses of a region's `members`, and of nodes that have `left`. 409 from
#: a node that is joining or has left.
EXCHANGE = Endpoint(
    "POST",
    "/_cluster/pair/members",
    request=json_of(MemberList),
    answer=json_of(MemberList),
    timeout_seconds=3.0,
    scopes=("pair",),
)
# The request is the name of the other region.
#: Answers like `pair/members` about the named region, if this node reaches it.
KNOWN_MEMBERS = Endpoint(
    "POST",
    "/_cluster/pair/members/known",
    request=text_of(),
    answer=json_of(MemberList),
    timeout_seconds=2.0,
)


class NotServing(RequestRefused):
    code = "NotServing"
    status = 409
    default_message = "This node is joining its region or has left it. Ask another one."


@dataclass(slots=True)
class _Schedule:
    """When to call a region. The pauses grow with the time since `subject` has changed."""

    subject: object
    changed_at: float
    called_at: float = -math.inf
    called_all_at: float = -math.inf

    def is_due(self, last_at: float, seconds_max: float) -> bool:
        return clock.monotonic() - last_at >= min(seconds_max, last_at - self.changed_at)


_schedules: dict[str, _Schedule] = process_state.resettable({})
paired_regions = cached_while_quiet(
    prepared(ReplicationRegion.objects.filter(kind=RegionKind.RS3GW).exclude(sealed_pairing_key=""))
)


def follow_regions() -> bool:
    """Call the regions that are due; return whether there is a paired region."""
    regions = paired_regions()
    address_file.keep_only([region.name for region in regions])
    if regions and (own := _own_members()):
        run_steps(*(partial(_follow, region, own) for region in regions))
    return bool(regions)


def _own_members() -> MemberList | None:
    """Return None on a node that cannot speak for its region."""
    if cluster.self_info().lifecycle not in _SERVING or cluster.snapshot().is_closed_by_leave:
        return None
    found = MemberList(members=[], left=[])
    if mode := cluster.enforced_tls_mode():
        found["tls"] = mode
    for node in cluster.members():
        address = certificates.address_for_regions(node.address)
        if node.lifecycle == Lifecycle.LEFT:
            found["left"].append(address)
        elif node.is_member or node.is_self:
            found["members"].append(address)
    return found


def _follow(region: ReplicationRegion, own: MemberList) -> None:
    known = address_file.addresses_of(region)
    if tls_links.is_required_to(region.name):
        own = {**own, "calls_with_tls": True}
    subject = (
        tls_links.is_required_from(region.name),
        own,
        known_instances.followed(region.name),
        known_instances.standing(region.name),
        known.entered,
        known.members,
        known.silent,
    )
    schedule = _schedules.get(region.name)
    if schedule is None or schedule.subject != subject:
        schedule = _schedules[region.name] = _Schedule(subject, clock.monotonic())
    if not schedule.is_due(schedule.called_at, REFRESH_SECONDS):
        return
    schedule.called_at, addresses = clock.monotonic(), known.usable()
    if not known.answering or schedule.is_due(schedule.called_all_at, RETRY_SECONDS_MAX):
        schedule.called_all_at = schedule.called_at
        allowed = address_checks.allowed_node_addresses(known.learnt, beside=known.entered)
        addresses = [*known.entered, *allowed]
        if refused := set(known.proven).intersection(known.learnt).difference(allowed):
            address_file.update(region, lambda one: one.without_proof(refused))
    # The contact probes report a key that cannot be read.
    with suppress(SealError):
        _exchange(region, own, addresses)
    if set(address_file.addresses_of(region).answering).difference(known.usable()):
        link_breakers.probe_soon(link_breakers.region_key(region.name))


def _exchange(region: ReplicationRegion, own: MemberList, addresses: Sequence[str]) -> None:
    destination = replace(region_routes.region_destination(region), addresses=tuple(addresses))
    endpoint = region_requests.encrypted_endpoint(region.name, EXCHANGE)
    replies = call_many(event_transport.peer_clients(destination), endpoint, own)
    reported = _merged(replies.answers or _ask_own_members(region.name))

    def record(known: KnownAddresses) -> KnownAddresses:
        if replies.answers:
            known = known.with_members(reported["members"], reported["left"])
        return _with_added(reported, known).after_calls(replies.answers, replies.errors.keys())

    address_file.update(region, record)
    modes = {address: answer.get("tls", "") for address, answer in replies.answers.items()}
    tls_links.record_answers(region.name, modes)
    known = address_file.addresses_of(region)
    if known.behind and address_checks.have_common_target(known.entered, known.members):
        # An entered address is only another name of a node.
        address_file.update(region, lambda one: replace(one, behind=[]))
    # The next exchange tries again.
    with suppress(Rs3gwError):
        _record_standing(region, replies)


def _record_standing(region: ReplicationRegion, replies: Replies[MemberList]) -> None:
    """Store what a region makes of this region's instance."""
    refused_as = instance_meetings.learn_from_errors(region, replies.errors)
    name, answers = region.name, replies.answers.values()
    standing = known_instances.standing(name)
    if refused_as:
        standing = replace(standing, state=refused_as)
    elif answers:
        standing = replace(
            standing,
            state=State.FOLLOWED,
            has_rival=any(one.get("has_rival") for one in answers),
            choice=max(one.get("choice", "")[:32] for one in answers),
        )
    known_instances.save_standing(name, standing)
    # A mirror catches up by itself.
    if standing.is_behind and not mirror_terms.active_mirror_with(name):
        if pairing_keys.agreed_shares(name):
            share_comparison.resend_differing_settings(name, author=known_instances.AUTHOR)
        known_instances.save_standing(name, replace(standing, caught_up=standing.choice))


def _ask_own_members(region: str) -> Mapping[str, MemberList]:
    """A node that is new, or was away for long, may know no address that still works."""
    peers = [node for node in cluster.routable() if not node.is_self]
    return call_many(peers, KNOWN_MEMBERS, region).answers


def _merged(answers: Mapping[str, MemberList]) -> MemberList:
    return MemberList(
        members=sorted({one for answer in answers.values() for one in answer["members"]}),
        left=[one for answer in answers.values() for one in answer["left"]],
    )


def _with_added(reported: MemberList, known: KnownAddresses) -> KnownAddresses:
    return known.with_members([*sorted(reported["members"]), *known.members], reported["left"])


@region_requests.serve_encrypted(EXCHANGE)
def handle_exchange(region: str, reported: MemberList) -> MemberList:
    own = _own_members()
    if own is None:
        raise NotServing
    for row in (row for row in paired_regions() if row.name == region):
        # A node with a full disk still answers.
        with suppress(OSError):
            address_file.update(row, partial(_with_added, reported))
    calls_with_tls = reported.get("calls_with_tls", False)
    tls_links.record_request(region, reported.get("tls", ""), calls_with_tls=calls_with_tls)
    if choice := known_instances.followed(region).choice:
        own["choice"] = choice
    if not all(one.is_given_up for one in known_instances.refused(region).values()):
        own["has_rival"] = True
    return own


@serve(KNOWN_MEMBERS)
def handle_member_request(_: Caller, region: str) -> MemberList:
    known = address_file.read_all().get(region, KnownAddresses())
    if not known.answering:
        return MemberList(members=[], left=[])
    return MemberList(members=list(known.members), left=list(filter(known.has_left, known.entered)))

"""Reports the state of mirrors and of their buckets.

Each region knows the progress of the buckets that it made, and asks the other one for the rest.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from typing import NotRequired, TypedDict

from django.conf import settings

from cluster.errors import PeerError
from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, call, json_of
from replication.log.sending import event_transport
from replication.models import Refusal, RefusalCause, RefusedBucket, ReplicationRegion
from replication.regions.agreed import (
    mirror_buckets,
    mirror_notices,
    mirror_terms,
    receipts,
)
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.copying import coverage
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.core.mirror_agreement import Offer
from replication.regions.core.mirror_membership import Reason
from replication.regions.core.receipt_values import Statement, is_listed
from replication.regions.mirrors import (
    core,
    mirror_rules,
    mirror_states,
    preconditions,
    returning_regions,
)
from replication.regions.mirrors.core import State
from replication.regions.mirrors.mirror_rules import RulesTo
from replication.regions.sending import region_routes
from replication.regions.sync_status import region_statements
from replication.repair.healing import unreadable_bodies
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES


class NoSuchMirror(Rs3gwError):
    code = "NoSuchMirror"

    def __init__(self, region: str) -> None:
        super().__init__(
            f"{settings.RS3GW_REGION} has no mirror with {region}, and no offer of one. "
            "Offer it in the region that has the data."
        )


class ReportQuery(TypedDict):
    for_offer: bool
    past: NotRequired[returning_regions.Past]


class Report(TypedDict):
    """The buckets that a region made. Names that are left out are not sent to the other one.

    `fed` has the owners of the covered buckets that an ordinary rule already copies there.
    `importing` has the waiting buckets for which an import there still has objects to copy.
    `inherited` has the third regions in which covered buckets were made.
    `returned` is in the report of an offer if the asking region has lost data, and else `resumed`
    if an ended mirror had buckets of that region.
    """

    copied: list[str]
    waiting: list[str]
    name_taken: dict[str, str]
    blocked: dict[str, str]
    fed: dict[str, str]
    inherited: list[str]
    left_out_count: int
    has_mirror: bool
    importing: NotRequired[list[str]]
    returned: NotRequired[returning_regions.MadeThere]
    resumed: NotRequired[returning_regions.MadeThere]


#: Answers which of the mirror's buckets are `copied`, `waiting`, `name_taken` or `blocked`; with
#: `for_offer`, under the offered terms.
MIRROR_REPORT = Endpoint(
    "POST",
    "/_cluster/mirror/report",
    request=json_of(ReportQuery),
    answer=json_of(Report),
    timeout_seconds=5.0,
    scopes=("pair",),
)


class MirrorState(StrEnum):
    OFFERED = "offered"
    ACTIVE = "active"
    DECLINED = "declined"


@dataclass(frozen=True, slots=True)
class BucketGroup:
    """Some buckets of a mirror."""

    count: int
    names: Sequence[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorBuckets:
    """The buckets of a mirror. Each covered one is copied, waiting, name_taken or blocked."""

    covered: BucketGroup
    copied: BucketGroup
    waiting: BucketGroup
    importing: BucketGroup
    name_taken: BucketGroup
    blocked: BucketGroup
    left_out: BucketGroup
    adopted: BucketGroup
    reasons: Mapping[str, str]


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorOffer:
    """Terms that are not accepted."""

    offer_id: str
    include: Sequence[str]
    exclude: Sequence[str]
    writes: str
    offered_at: datetime
    is_declined: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorStatus:
    """A mirror with another region, or the offer of one."""

    region: str
    origin: str
    state: MirrorState
    main_region: str
    include: Sequence[str]
    exclude: Sequence[str]
    writes: str
    accepted_at: datetime | None
    offer: MirrorOffer | None
    buckets: MirrorBuckets
    next_step: str
    problem: str
    is_catching_up: bool


def statuses() -> list[MirrorStatus]:
    return [_status(region, state) for region, state in mirror_states.read_all().items()]


def status_of(region: str, *, for_offer: bool = False) -> MirrorStatus:
    """Return a mirror's status; with `for_offer`, its buckets as under the offered terms."""
    state = mirror_states.read(region)
    if state.mirror is None and state.offer is None:
        raise NoSuchMirror(region)
    return _status(region, state, for_offer=for_offer)


def _status(region: str, state: State, *, for_offer: bool = False) -> MirrorStatus:
    for_offer = state.mirror is None or (for_offer and state.offer is not None)
    mirror, offer = _current_or_offered_mirror(region, state, for_offer=for_offer), state.offer
    assert mirror is not None
    buckets, problem = _classify_buckets(mirror, for_offer=for_offer)
    catching_up = mirror_notices.catch_up_problem(region)
    pending = MirrorState.OFFERED if state.open_offer else MirrorState.DECLINED
    return MirrorStatus(
        region=region,
        origin=mirror.origin,
        state=MirrorState.ACTIVE if state.mirror else pending,
        main_region=mirror_terms.main_region(state.mirror) if state.mirror else mirror.origin,
        include=mirror.include,
        exclude=mirror.exclude,
        writes=mirror.writes,
        accepted_at=clock.from_ms(mirror.since_ms) if state.mirror else None,
        offer=_describe_offer(offer) if offer else None,
        buckets=buckets,
        next_step=_next_step(region, state),
        problem=problem or catching_up,
        is_catching_up=bool(catching_up) and not problem,
    )


def _describe_offer(offer: Offer) -> MirrorOffer:
    return MirrorOffer(
        offer_id=offer.offer_id,
        include=offer.include,
        exclude=offer.exclude,
        writes=offer.writes,
        offered_at=clock.from_ms(offer.offered_ms),
        is_declined=offer.is_declined,
    )


def _next_step(region: str, state: State) -> str:
    if state.open_offer is None:
        return f"{region} has declined the offer." if state.offer else ""
    origin = state.open_offer.origin
    where = "Accept the offer here" if origin == region else f"On a node of {region}, run"
    return f"{where}: rs3gw mirror accept {origin}"


def _current_or_offered_mirror(region: str, state: State, *, for_offer: bool) -> Mirror | None:
    """Return the mirror as it is, or as it would be if the offer were accepted now."""
    if for_offer and state.offer:
        mirror = core.accept_offer(state, region, clock.now_ms()).mirror
        if mirror is None or mirror.origin == region:
            return mirror
        served = Bucket.objects.filter(state__in=SERVED_STATES).order_by()
        made_in = frozenset(served.values_list("region", flat=True).distinct())
        mirror = replace(mirror, inherited=made_in - {region, mirror.origin})
        if resumed := returning_regions.buckets_to_resume(region):
            unrelated = frozenset(one for one, was_mirrored in resumed.items() if not was_mirrored)
            return replace(mirror, inherited=mirror.inherited | {region}, unrelated=unrelated)
        return mirror
    return state.mirror


def _classify_buckets(mirror: Mirror, *, for_offer: bool) -> tuple[MirrorBuckets, str]:
    if not for_offer:
        region_statements.refresh(mirror.region)
    local = mirror_rules.served_buckets()
    (ours, left_out), problem = _own_report(mirror, local), ""
    try:
        theirs = fetch_report(mirror.region, for_offer=for_offer)
    except PeerError:
        theirs = _report_from_copies(mirror, local)
        problem = f"{mirror.region} does not answer, so only the buckets known here are counted."
    if not (for_offer or theirs["has_mirror"]):
        advice = returning_regions.refill_advice(behind=mirror.region, ahead=settings.RS3GW_REGION)
        problem = f"{mirror.region} does not know this mirror; it may have lost its data. {advice}"
    adopted = []
    if for_offer and mirror.origin == mirror.region:
        mirror = with_local_buckets(mirror, theirs, local)
        adopted = _copies_taken_in(mirror, local)
    adopted += [one.name for one in local if str(one.incarnation) in mirror.adopted]
    taken = {**theirs["name_taken"], **ours["name_taken"]}
    if mirror.origin == mirror.region:
        taken |= {
            one.name: _name_conflict_message(one.name)
            for one in _name_conflict_buckets(mirror, theirs, local)
        }
    blocked = {**theirs["blocked"], **ours["blocked"]}
    stuck = {*taken, *blocked}
    waiting = {*ours["waiting"], *theirs["waiting"]} - stuck
    copied = {*ours["copied"], *theirs["copied"]} - stuck - waiting
    if not for_offer:
        doubtful = copied & unreadable_bodies.bucket_names() if theirs["has_mirror"] else copied
        copied, waiting = copied - doubtful, waiting | doubtful
    if mirror_notices.catch_up_problem(mirror.region):
        copied, waiting = set(), waiting | copied
    importing = {*ours.get("importing", ()), *theirs.get("importing", ())}
    buckets = MirrorBuckets(
        covered=_bucket_group(copied | waiting | stuck),
        copied=_bucket_group(copied),
        waiting=_bucket_group(waiting),
        importing=_bucket_group(importing & waiting),
        name_taken=_bucket_group(taken),
        blocked=_bucket_group(blocked.keys() - taken.keys()),
        left_out=replace(_bucket_group(left_out), count=len(left_out) + theirs["left_out_count"]),
        adopted=_bucket_group(adopted),
        reasons=dict(sorted({**blocked, **taken}.items())),
    )
    return buckets, problem


def _copies_taken_in(offered: Mirror, local: Sequence[Bucket]) -> list[str]:
    """Return the buckets, except the origin's, that become part of a mirror if it is accepted."""
    accepted = mirror_terms.active_mirror_with(offered.region)
    return [
        one.name
        for one in local
        if one.region != offered.origin
        and mirror_buckets.would_include(offered, one)
        and not (accepted and mirror_terms.includes_bucket(accepted, one))
    ]


def _bucket_group(names: Iterable[str]) -> BucketGroup:
    ordered = sorted(set(names))
    return BucketGroup(len(ordered), ordered)


def _name_conflict_message(name: str) -> str:
    return (
        f"{settings.RS3GW_REGION} has another bucket named {name}, which stays as it is. Delete "
        "that bucket to receive the copy, or leave the name out of the mirror."
    )


def with_local_buckets(mirror: Mirror, origins: Report, local: Sequence[Bucket]) -> Mirror:
    """Return a mirror that is being accepted, with the roles of the buckets that are here."""
    own, names, fed = settings.RS3GW_REGION, _reported_bucket_names(origins), origins["fed"]
    inherited = frozenset(origins["inherited"]) - {own, mirror.region}
    unrelated = (
        one
        for one in local
        if one.region in inherited
        and one.name not in names
        and not mirror_buckets.would_include(mirror, one)
    )
    mirror = replace(mirror, inherited=inherited, unrelated=_incarnations(unrelated))
    if "returned" in origins:
        mirror = returning_regions.with_returned_buckets(mirror, origins["returned"], local)
    elif "resumed" in origins:
        mirror = returning_regions.with_resumed_buckets(mirror, origins["resumed"], local)
    holders = [one for one in _name_conflict_buckets(mirror, origins, local) if one.name in fed]
    adopted = [one for one in holders if (one.region, one.owner) == (own, fed[one.name])]
    return replace(
        mirror,
        adopted=mirror.adopted | _incarnations(adopted),
        foreign=frozenset(one.name for one in holders) - {one.name for one in adopted},
    )


def _incarnations(buckets: Iterable[Bucket]) -> frozenset[str]:
    return frozenset(str(bucket.incarnation) for bucket in buckets)


def _reported_bucket_names(report: Report) -> set[str]:
    return {*report["copied"], *report["waiting"], *report["name_taken"]}


def _name_conflict_buckets(
    mirror: Mirror, origins: Report, local: Sequence[Bucket]
) -> list[Bucket]:
    """Return the buckets here that have the name of one of the origin's, but are not its copy."""
    names = _reported_bucket_names(origins)
    return [
        one for one in local if one.name in names and not mirror_buckets.would_include(mirror, one)
    ]


def _originates_here(mirror: Mirror, bucket: Bucket) -> bool:
    """Return whether this region, rather than the other one, brought a bucket into a mirror."""
    is_partners = mirror_buckets.stored_reason(mirror, bucket) is Reason.MADE_AT_PARTNER
    return is_partners != mirror_terms.roles(mirror).has_originals


def fetch_report(region: str, *, for_offer: bool) -> Report:
    """Return the other region's report; raises `PeerError`."""
    row: ReplicationRegion | None = preconditions.paired_regions().get(region)
    if row is None:
        raise PeerError(f"{region} is not paired.")
    destination = region_routes.region_destination(row)
    peer = event_transport.peer_group(destination, node_timeout_seconds=3.0)
    query = ReportQuery(for_offer=for_offer)
    if for_offer:
        query["past"] = returning_regions.own_past(region)
    return call(peer, MIRROR_REPORT, query)


@serve(MIRROR_REPORT)
def handle_report(caller: Caller, query: ReportQuery) -> Report:
    """Report the buckets that a mirror with the caller covers, or that were offered to it."""
    state = mirror_states.read(caller.region)
    is_offered = state.offer is not None and state.offer.origin == settings.RS3GW_REGION
    mirror = _current_or_offered_mirror(
        caller.region, state, for_offer=query["for_offer"] and is_offered
    )
    returned = None
    if mirror and is_offered and "past" in query:
        returned = returning_regions.buckets_to_return(mirror, query["past"])
    if mirror and returned is not None:
        mirror = replace(mirror, inherited=mirror.inherited | {caller.region})
    report = _own_report(mirror, mirror_rules.served_buckets())[0] if mirror else _empty_report()
    if returned is not None:
        report["returned"] = returned
    elif is_offered and (resumed := returning_regions.buckets_to_resume(caller.region)):
        report["resumed"] = resumed
    return {**report, "has_mirror": state.mirror is not None or state.open_offer is not None}


def _empty_report() -> Report:
    return Report(
        copied=[],
        waiting=[],
        name_taken={},
        blocked={},
        fed={},
        inherited=[],
        left_out_count=0,
        has_mirror=True,
    )


def _own_report(mirror: Mirror, local: Sequence[Bucket]) -> tuple[Report, list[str]]:
    """Return the report of the buckets that this region made, and those that it leaves out."""
    report, left_out, rules = _empty_report(), [], RulesTo(mirror.region)
    refusals = RefusedBucket.objects.filter(region=mirror.region)
    refused = dict(refusals.values_list("bucket", "reason"))
    unsent = coverage.unsent_buckets(mirror.region)
    statement, received = receipts.current_statement(mirror.region) or Statement(), []
    is_in_effect = mirror in mirror_terms.active_mirrors()
    includes = mirror_terms.includes_bucket if is_in_effect else mirror_buckets.would_include
    for bucket in local:
        name = bucket.name
        if not includes(mirror, bucket):
            if mirror_terms.roles(mirror).has_originals and not name.startswith(DRILL_PREFIX):
                left_out.append(name)
            continue
        if not _originates_here(mirror, bucket):
            received.append(name)
            continue
        own_rules = rules.of(bucket)
        if reason := rules.blocking_reason(bucket):
            report["blocked"][name] = reason
        elif rules.copies_to_other_account(mirror, bucket):
            report["name_taken"][name] = _copies_to_other_account(own_rules[0].name, mirror)
        elif name in refused:
            report["name_taken"][name] = refused[name]
        elif name not in unsent and any(rule.is_mirror for rule in own_rules):
            report["copied"].append(name)
        else:
            report["waiting"].append(name)
            if any(rule.is_enabled and not rule.is_mirror for rule in own_rules):
                report["fed"][name] = bucket.owner
    report["waiting"] += [name for name in received if name in unsent or statement.lacks(name)]
    report["importing"] = sorted(coverage.importing_mirrored_buckets(mirror.region))
    report["inherited"] = sorted(mirror.inherited)
    report["left_out_count"] = len(left_out)
    return report, left_out


def _copies_to_other_account(rule: str, mirror: Mirror) -> str:
    return (
        f"In {mirror.region}, another team has a bucket with this name. The rule {rule} still "
        "copies into it, outside the mirror. Leave the bucket out, or delete that rule and bucket."
    )


def _report_from_copies(mirror: Mirror, local: Sequence[Bucket]) -> Report:
    """Return what this region knows of the buckets that the other one made."""
    report = _empty_report()
    report["copied"] = [
        bucket.name
        for bucket in local
        if mirror_terms.includes_bucket(mirror, bucket) and not _originates_here(mirror, bucket)
    ]
    report["waiting"] = sorted(
        region_statements.incomplete_copies(mirror.region) & {*report["copied"]}
    )
    importing = receipts.last_statement(mirror.region).importing
    report["importing"] = [name for name in report["waiting"] if is_listed(name, importing)]
    refusals = Refusal.objects.filter(region=mirror.region, cause=RefusalCause.NOT_ALLOWED)
    for name in filter(mirror.covers, refusals.values_list("bucket", flat=True)):
        report["name_taken"][name] = _name_conflict_message(name)
    return report

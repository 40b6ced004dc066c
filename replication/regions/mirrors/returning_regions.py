"""Recognises a former partner when it pairs or accepts a mirror, also a rebuilt or restored one.

Of two regions, only one that remembers their last mirror can be the origin of the next. So an empty
or older region never becomes the main region of data that it lacks.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TypedDict

from django.conf import settings

from replication.models import AppliedActor
from replication.regions.agreed import lost_changes, mirror_buckets, mirror_terms, region_identity
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.mirrors import mirror_rules
from replication.regions.mirrors.core import State
from replication.regions.region_endpoints import LastMirror
from rs3gw.common import clock
from rs3gw.storage.models import Bucket, ObjectVersion

# The buckets that were made in a region's name, by incarnation: whether its last mirror had them.
MadeThere = dict[str, bool]


class Past(TypedDict):
    """What a region still has: when its last mirror with the other began, and `kept_changes`."""

    last_mirror_ms: int
    kept: dict[str, int]


def last_mirror_ms(region: str) -> int:
    last = mirror_terms.last_mirror_with(region)
    return last.since_ms if last else 0


def is_unfilled(region: str) -> bool:
    """Return whether this region still lacks what it asked for in its last mirror with another."""
    last = mirror_terms.last_mirror_with(region)
    return last is not None and lost_changes.is_refilling_here(last)


def _was_main(last: Mirror) -> bool:
    """A region that still lacks data does not count as the main one."""
    return mirror_terms.is_or_ended_as_main(last) and not is_unfilled(last.region)


def describe_last_mirror(region: str) -> LastMirror:
    """Return the last mirror with a region, as long as it is active or its buckets are here."""
    last, is_active = (
        mirror_terms.last_mirror_with(region),
        bool(mirror_terms.active_mirror_with(region)),
    )
    buckets = mirror_rules.served_buckets()
    if last and (is_active or any(mirror_terms.includes_bucket(last, one) for one in buckets)):
        return LastMirror(
            id=last.mirror_id, since_ms=last.since_ms, is_active=is_active, was_main=_was_main(last)
        )
    return LastMirror(id="", since_ms=0, is_active=False, was_main=False)


def has_forgotten(state: State, last: LastMirror) -> bool:
    """Return whether the region with a state has lost a mirror, or the changes made in it."""
    if state.is_unfilled and last["was_main"] and not last["is_active"]:
        return True
    known = (state.mirror and state.mirror.mirror_id, state.offer and state.offer.offer_id)
    if not last["id"] or last["id"] in (*known, *state.ended):
        return False
    return state.last_mirror_ms < last["since_ms"]


def refill_advice(*, behind: str, ahead: str) -> str:
    return (
        f"To refill it, run `rs3gw mirror invite` in {ahead}, and the command that it prints in "
        f"{behind}."
    )


def wrong_direction(*, behind: str, ahead: str) -> str:
    return (
        f"{behind} was rebuilt or restored, and lacks data of its mirror with {ahead}, so it "
        f"cannot be the main region yet. {refill_advice(behind=behind, ahead=ahead)}"
    )


def own_past(region: str) -> Past:
    since_ms = 0 if is_unfilled(region) else last_mirror_ms(region)
    return Past(last_mirror_ms=since_ms, kept=region_identity.kept_changes())


def buckets_to_return(offered: Mirror, theirs: Past) -> MadeThere | None:
    """Return what was made in the other region's name; None if that region has lost nothing."""
    region, last = offered.region, mirror_terms.last_mirror_with(offered.region)
    is_older = last is not None and theirs["last_mirror_ms"] < last.since_ms
    if not is_older and not _has_later_changes(region, theirs["kept"]):
        return None
    return {
        str(one.incarnation): last is not None and mirror_buckets.decide(last, one).is_member
        for one in mirror_rules.served_buckets()
        if one.region == region and offered.covers(one.name)
    }


def buckets_to_resume(region: str) -> MadeThere | None:
    """Return what was made in another region's name, if an ended mirror had any of it.

    Only the region that ended as the main one has their newest state.
    """
    last = mirror_terms.last_mirror_with(region)
    if not last or mirror_terms.active_mirror_with(region) or not _was_main(last):
        return None
    made_there = {
        str(one.incarnation): mirror_buckets.would_include(last, one)
        for one in mirror_rules.served_buckets()
        if one.region == region
    }
    return made_there if any(made_there.values()) else None


def _has_later_changes(region: str, kept: Mapping[str, int]) -> bool:
    """Return whether this region has changes in another's name that the other one lacks."""
    for writer in AppliedActor.objects.filter(is_remote=True, region=region):
        seq = kept.get(str(writer.actor), 0)
        if (
            ObjectVersion.objects.filter(actor=writer.actor, seq__gt=seq).exists()
            or Bucket.objects.filter(create_actor=writer.actor, create_seq__gt=seq).exists()
        ):
            return True
    return False


def with_returned_buckets(mirror: Mirror, made_here: MadeThere, local: Sequence[Bucket]) -> Mirror:
    """Return a mirror that takes in this region's earlier buckets, also those that it has lost."""
    rows = Bucket.objects.filter(region=settings.RS3GW_REGION)
    known = set(map(str, rows.values_list("incarnation", flat=True)))
    returned = {one for one, was_mirrored in made_here.items() if was_mirrored or one not in known}
    return _with_own_buckets(mirror, returned, made_here, local)


def with_resumed_buckets(mirror: Mirror, made_here: MadeThere, local: Sequence[Bucket]) -> Mirror:
    """Return a mirror that takes in this region's buckets of the last one, unless deleted since."""
    resumed = {str(one.incarnation) for one in local if made_here.get(str(one.incarnation))}
    return _with_own_buckets(mirror, resumed, made_here, local)


def _with_own_buckets(
    mirror: Mirror, taken: set[str], made_here: MadeThere, local: Sequence[Bucket]
) -> Mirror:
    own, current = settings.RS3GW_REGION, mirror_terms.active_mirror_with(mirror.region)
    earlier = {
        str(one.incarnation)
        for one in local
        if one.region == own and clock.to_ms(one.created_at) <= mirror.since_ms
        if not (current and mirror_buckets.stored_reason(current, one).is_member)
    }
    unrelated = (earlier | made_here.keys()) - taken
    return replace(
        mirror, inherited=mirror.inherited | {own}, unrelated=mirror.unrelated | unrelated
    )

"""Recognises a former mirror partner that pairs or mirrors again, even if rebuilt or restored.

A mirror is an agreement that a second region, the standby, keeps a copy of everything in the main
region. The origin is the region that offers the mirror. When two regions have had a mirror before,
one of them may since have lost data. Only a region that remembers their last mirror can be the
origin of the next one. So an empty or outdated region never becomes the main region for data that
it lacks; it is refilled from the other region instead.

This module also decides which earlier buckets the new mirror includes. A bucket is identified by
its incarnation, a UUID, and belongs to the region in which it was created.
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

# The buckets that were created in a given region, by incarnation. The value says whether the last
# mirror included the bucket.
MadeThere = dict[str, bool]


class Past(TypedDict):
    """What a region still has of its history, which it tells a region that offers a mirror.

    Attributes:
        last_mirror_ms: When its last mirror with that region began, in Unix milliseconds, or 0.
        kept: For each of its writers, the sequence number up to which it still has its own changes.
    """

    last_mirror_ms: int
    kept: dict[str, int]


def last_mirror_ms(region: str) -> int:
    """Return when the last mirror with a region began, in Unix milliseconds; 0 for no mirror."""
    last = mirror_terms.last_mirror_with(region)
    return last.since_ms if last else 0


def is_unfilled(region: str) -> bool:
    """Return whether this region is still waiting to get its lost data back from `region`."""
    last = mirror_terms.last_mirror_with(region)
    return last is not None and lost_changes.is_refilling_here(last)


def _was_main(last: Mirror) -> bool:
    """Return whether this region is or was the main region of a mirror, and has all its data."""
    return mirror_terms.is_or_ended_as_main(last) and not is_unfilled(last.region)


def describe_last_mirror(region: str) -> LastMirror:
    """Return the summary of the last mirror with a region that is sent to that region.

    The summary is empty unless the mirror is active or this region still has one of its buckets.
    """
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
    """Return whether a region has lost the record of a mirror, or the changes made during it.

    Args:
        state: The mirror state of the region in question.
        last: The last mirror between the two, as the opposite region describes it.
    """
    if state.is_unfilled and last["was_main"] and not last["is_active"]:
        return True
    known = (state.mirror and state.mirror.mirror_id, state.offer and state.offer.offer_id)
    if not last["id"] or last["id"] in (*known, *state.ended):
        return False
    return state.last_mirror_ms < last["since_ms"]


def refill_advice(*, behind: str, ahead: str) -> str:
    """Return the instructions for refilling the region `behind` from the region `ahead`."""
    return (
        f"To refill it, run `rs3gw mirror invite` in {ahead}, and the command that it prints in "
        f"{behind}."
    )


def wrong_direction(*, behind: str, ahead: str) -> str:
    """Return the message that refuses to make the outdated region `behind` the main region."""
    return (
        f"{behind} was rebuilt or restored, and lacks data of its mirror with {ahead}, so it "
        f"cannot be the main region yet. {refill_advice(behind=behind, ahead=ahead)}"
    )


def own_past(region: str) -> Past:
    """Return this region's `Past` towards a region. While it lacks data, it claims no mirror."""
    since_ms = 0 if is_unfilled(region) else last_mirror_ms(region)
    return Past(last_mirror_ms=since_ms, kept=region_identity.kept_changes())


def buckets_to_return(offered: Mirror, theirs: Past) -> MadeThere | None:
    """Return the buckets here that were created in the other region, if that region has lost data.

    The result is None if the other region's `Past` shows no loss.
    """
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
    """Return the buckets here that were created in `region`, if a new mirror should resume them.

    The result is None unless the last mirror has ended, included at least one of these buckets, and
    had this region as its main region. Only that region has the buckets' newest state.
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
    """Return whether this region stores changes that `region` made and no longer has itself."""
    for writer in AppliedActor.objects.filter(is_remote=True, region=region):
        seq = kept.get(str(writer.actor), 0)
        if (
            ObjectVersion.objects.filter(actor=writer.actor, seq__gt=seq).exists()
            or Bucket.objects.filter(create_actor=writer.actor, create_seq__gt=seq).exists()
        ):
            return True
    return False


def with_returned_buckets(mirror: Mirror, made_here: MadeThere, local: Sequence[Bucket]) -> Mirror:
    """Return the mirror extended to the buckets of this region that the other region gives back.

    These are the buckets that the last mirror included, and those that this region has lost.
    """
    rows = Bucket.objects.filter(region=settings.RS3GW_REGION)
    known = set(map(str, rows.values_list("incarnation", flat=True)))
    returned = {one for one, was_mirrored in made_here.items() if was_mirrored or one not in known}
    return _with_own_buckets(mirror, returned, made_here, local)


def with_resumed_buckets(mirror: Mirror, made_here: MadeThere, local: Sequence[Bucket]) -> Mirror:
    """Return the mirror extended to this region's existing buckets of the last mirror."""
    resumed = {str(one.incarnation) for one in local if made_here.get(str(one.incarnation))}
    return _with_own_buckets(mirror, resumed, made_here, local)


def _with_own_buckets(
    mirror: Mirror, taken: set[str], made_here: MadeThere, local: Sequence[Bucket]
) -> Mirror:
    """Return the mirror extended to the buckets `taken`, which were created in this region.

    The mirror then includes this region's buckets in general (`inherited`), so its other earlier
    buckets are listed as exceptions (`unrelated`).
    """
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

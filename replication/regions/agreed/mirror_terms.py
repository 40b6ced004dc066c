"""Looks up the accepted mirrors of this region, from a cache.

Each is a register under the other region's name. `replication.regions.mirrors` writes them.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import partial

from django.conf import settings

from replication.log import registers, write_holds
from replication.log.errors import CreationRefused
from replication.regions.agreed import mirror_buckets
from replication.regions.core.mirror_agreement import (
    MIRROR_DECISION_PREFIX,
    WRITES_BOTH,
    WRITES_MAIN,
    Mirror,
    Offers,
)
from replication.regions.core.mirror_membership import Reason
from replication.regions.core.mirror_roles import Roles
from rs3gw.common import cache, hlc, node_confirmation
from rs3gw.common.prepared_query import prepared_exists
from rs3gw.storage import commit, selectors
from rs3gw.storage.models import Bucket

__all__ = ["WRITES_BOTH", "WRITES_MAIN", "Mirror"]
_lacks_reasons = prepared_exists(Bucket.objects.filter(alias_of=None, mirror_reasons=""))


@dataclass(frozen=True, slots=True, kw_only=True)
class MainSite:
    """What the decision of a mirror's fail-over says about roles; `failover.main_sites` has all."""

    main: str
    at_ms: int
    current_main: str
    next_main: str
    is_moving: bool


def _apply_third_copy(name: str, _: mirror_buckets.ThirdCopy | None) -> None:
    bucket_name = name.rpartition("/")[2]
    write_holds.apply_hold(bucket_name, write_holds.HOLDS.read(bucket_name))


# The protection of copies outlasts a mirror, so its earlier values are kept.
MIRRORS = registers.Kind(
    "mirror", Mirror, apply=lambda *_: apply_change(), permanent="", encode=Mirror.to_json
)
# By the other region.
OFFERS = registers.Kind("mirror-offer", Offers, apply=registers.invalidate_cache)
THIRD_COPIES = replace(mirror_buckets.THIRD_COPIES, apply=_apply_third_copy)
MAIN_SITES = registers.Kind("main-site", MainSite)
_stored_mirrors = MIRRORS.prepared(is_deleted=False)


def apply_change() -> None:
    """Follow a change of a mirror or of its main region, in the transaction of that change."""
    cache.invalidate()
    write_holds.update_buckets()


def store_missing_reasons() -> None:
    """Give their `mirror_reasons` to the buckets that were stored before 807d75d1."""
    if _lacks_reasons():
        commit.run(write_holds.update_buckets)


def active_mirrors() -> Sequence[Mirror]:
    """Return the accepted mirrors, by the name of the other region."""
    return _cached_mirrors("")


@cache.cached
def _cached_mirrors(_: str) -> Sequence[Mirror]:
    return _read_mirrors()


def _read_mirrors() -> Sequence[Mirror]:
    return tuple(sorted(_mirrors_of(_stored_mirrors()), key=lambda mirror: mirror.region))


def _mirrors_of(writes: Iterable[registers.Write[Mirror]]) -> list[Mirror]:
    return [replace(mirror, region=one.name) for one in writes if (mirror := one.value)]


def read_mirror(region: str) -> Mirror | None:
    """Return the mirror with a region from the database, for a step that changes it."""
    mirror = MIRRORS.read(region)
    return mirror and replace(mirror, region=region)


def active_mirror_with(region: str) -> Mirror | None:
    return next((mirror for mirror in active_mirrors() if mirror.region == region), None)


def main_region(mirror: Mirror) -> str:
    """Return the mirror's main region: its origin, until a fail-over of the whole mirror."""
    return roles(mirror).main


def is_own_standby(region: str) -> bool:
    """Return whether a region is the read-only standby of this one."""
    mirror = read_mirror(region)
    return mirror is not None and mirror.writes == WRITES_MAIN and main_region(mirror) != region


def main_since_ms(mirror: Mirror) -> int:
    """Return since when the mirror has had its present main region."""
    return max(mirror.since_ms, roles(mirror).since_ms)


def counts_since_ms(mirror: Mirror, bucket: Bucket) -> int:
    """Return from when on this region's changes of a bucket are meant for the other region too.

    What was done to a copy while the mirror left it out must not reach the original.
    """
    since_ms, here = mirror.covered_since_ms(bucket.name), roles(mirror)
    was_main = here.is_main and main_since_ms(mirror) <= since_ms
    is_made_here = mirror_buckets.stored_reason(mirror, bucket) is Reason.MADE_AT_PARTNER
    is_original = was_main or (is_made_here and mirror.writes == WRITES_BOTH)
    return mirror.since_ms if is_original or here.has_originals else since_ms


def last_end_hlc(region: str) -> int:
    """Return when a mirror with a region last ended; 0 if none has."""
    return MIRRORS.last_delete_hlc(region)


def mirror_history_with(region: str) -> Sequence[Mirror]:
    """Return all terms that mirrors with a region have had, also those of ended mirrors."""
    return _mirrors_of(MIRRORS.history(region))


def last_mirror_with(region: str) -> Mirror | None:
    """Return the mirror with a region that is active, or that has ended last."""
    return active_mirror_with(region) or next(reversed(mirror_history_with(region)), None)


def is_or_ended_as_main(mirror: Mirror) -> bool:
    return bool(taken_over_ms(mirror)) or (
        mirror.origin != mirror.region and not handed_over_ms(mirror)
    )


def accepted_mirror_history() -> Sequence[Mirror]:
    """Return the latest mirror that this region has accepted from each origin, even if it ended."""
    accepted = (one for one in _mirrors_of(MIRRORS.history()) if one.origin == one.region)
    return list({mirror.region: mirror for mirror in accepted}.values())


def taken_over_ms(mirror: Mirror) -> int:
    """Return when this region became main, by its own clock; 0 if it is or ended as the standby."""
    return _recorded_as_main_ms(mirror, settings.RS3GW_REGION)


def handed_over_ms(mirror: Mirror) -> int:
    """Return when this region learned that the other one has taken over; 0 if it has not."""
    return _recorded_as_main_ms(mirror, mirror.region)


def was_main_at(mirror: Mirror, at_hlc: int) -> bool:
    """Return whether this region took itself for the main region at a time."""
    earlier = MAIN_SITES.history(_register_name(mirror), hlc__lte=at_hlc, is_winner=True)
    return _resolve_roles(mirror, earlier[-1].value if earlier else None).is_main


def has_failed_over(mirror: Mirror) -> bool:
    """Return whether a fail-over was ever decided, even if the mirror has ended since."""
    return bool(MAIN_SITES.history(_register_name(mirror), limit=1))


def first_standby_ms(mirror: Mirror) -> int:
    """Return when this region first became the standby: the origin at its first fail-over."""
    if mirror.origin == mirror.region:
        return mirror.since_ms
    first = MAIN_SITES.history(_register_name(mirror), limit=1)
    return hlc.physical_ms(first[0].hlc) if first else 0


def _recorded_as_main_ms(mirror: Mirror, region: str) -> int:
    decisions = MAIN_SITES.history(_register_name(mirror), is_winner=True, is_deleted=False)
    since_hlc = 0
    for one in reversed(decisions):
        if _resolve_roles(mirror, one.value).main != region:
            break
        since_hlc = one.hlc
    return hlc.physical_ms(since_hlc)


def sends_all_buckets(mirror: Mirror) -> bool:
    """Return whether this region needs a rule for each bucket of a mirror, also for its copies."""
    return roles(mirror).sends_writes


def decision_name(mirror: Mirror) -> str:
    """Return the name that stands for a whole mirror in the decisions and reports of fail-overs."""
    return f"{MIRROR_DECISION_PREFIX}{mirror.mirror_id}"


def _register_name(mirror: Mirror) -> str:
    return f"{mirror.region}/{decision_name(mirror)}"


def roles(mirror: Mirror) -> Roles:
    return _resolve_roles(mirror, _stored_decisions("").get(_register_name(mirror)))


@cache.cached
def _stored_decisions(_: str) -> dict[str, MainSite | None]:
    return {name: MAIN_SITES.read(name) for name in map(_register_name, _read_mirrors())}


def _resolve_roles(mirror: Mirror, decision: MainSite | None) -> Roles:
    own = settings.RS3GW_REGION
    if decision is None:
        return Roles(mirror=mirror, own=own, main=mirror.origin)
    main = decision.current_main or mirror.origin
    return Roles(
        mirror=mirror,
        own=own,
        main=main,
        next_main=decision.next_main,
        is_moving=decision.is_moving,
        since_ms=decision.at_ms if decision.main == main else 0,
    )


def _write_refusal_by_mirror() -> list[tuple[Mirror, bool]]:
    """Return each mirror, and whether this region refuses its writes.

    This runs in transactions, for which another thread may have cached an outdated value.
    """
    found = []
    for mirror in _read_mirrors():
        decision = MAIN_SITES.read(_register_name(mirror))
        found.append((mirror, _resolve_roles(mirror, decision).refuses_writes))
    return found


def reason_lookup() -> Callable[[Bucket], str]:
    """Return a function that decides a bucket's `mirror_reasons`, for use in a transaction."""
    return partial(mirror_buckets.record_for, _read_mirrors())


def write_hold_lookup() -> write_holds.HoldOf:
    """Return a function that gives the region to which a bucket's writes must go instead."""
    refusing = _write_refusal_by_mirror()

    def hold_of(bucket: Bucket, own_hold: str) -> str:
        for mirror, refuses in refusing:
            if includes_bucket(mirror, bucket):
                if refuses:
                    return mirror.region
                if own_hold == mirror.region:
                    # The mirror replaces an earlier fail-over of this single bucket.
                    own_hold = ""
        return own_hold

    return hold_of


def check_new_bucket(name: str) -> None:
    """Raise `CreationRefused` if a bucket of this name must be created in another region."""
    for mirror, refuses in _write_refusal_by_mirror():
        if refuses and mirror.covers(name) and not node_confirmation.is_rehearsal():
            raise CreationRefused(name, mirror.region)


def includes_bucket(mirror: Mirror, bucket: Bucket) -> bool:
    """Return whether a bucket of this region is part of a mirror, as source or as copy."""
    return mirror.covers(bucket.name) and mirror_buckets.stored_reason(mirror, bucket).is_member


def origins_with_bucket(incarnation: str) -> list[str]:
    """Return the origin whose mirror has a bucket of this standby, if there is one."""
    accepted = [mirror for mirror in active_mirrors() if not roles(mirror).relays]
    bucket = selectors.find_exact_incarnation(incarnation) if accepted else None
    return [one.origin for one in accepted if bucket and includes_bucket(one, bucket)]


def mirrors_with_bucket(bucket: Bucket) -> Sequence[Mirror]:
    """Return the mirrors that a bucket is part of; a covered name alone is not enough."""
    return [mirror for mirror in active_mirrors() if includes_bucket(mirror, bucket)]


def is_main_for(bucket: Bucket) -> bool:
    """Return whether this region is the main region of all mirrors that a bucket is part of."""
    return all(roles(mirror).is_main for mirror in mirrors_with_bucket(bucket))

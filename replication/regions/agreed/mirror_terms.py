"""Looks up the accepted mirrors of this region, from a cache.

Each is a register under the other region's name. `replication.regions.mirrors` writes them.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from django.conf import settings

from replication.log import registers, write_holds
from replication.log.errors import CreationRefused
from replication.models import Register, RegisterRevision
from replication.regions.core.mirror_agreement import (
    MIRROR_DECISION_PREFIX,
    WRITES_BOTH,
    WRITES_MAIN,
    Mirror,
    parse_mirror,
)
from rs3gw.common import cache, hlc
from rs3gw.common.prepared_query import prepared
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

__all__ = ["WRITES_BOTH", "WRITES_MAIN", "Mirror"]

SCOPE = "mirror"
DECISION_SCOPE = "main-site"
# The copies that a third region has sent to this standby; see `gate.third_region_copies`.
THIRD_COPY_SCOPE = "third-region-copy"
_stored_mirrors = prepared(
    Register.objects.filter(scope=SCOPE, is_deleted=False).values_list("name", "value")
)


@dataclass(frozen=True, slots=True)
class _Roles:
    """What the latest fail-over of a mirror has decided.

    Attributes:
        next_main: The region to which a planned fail-over is handing the writes over, or "".
        is_moving: Whether a fail-over has begun, and the old main region may have more to send.
        since_ms: When the fail-over that made `main` the main region began; 0 if none is known.
    """

    main: str
    next_main: str = ""
    is_moving: bool = False
    since_ms: int = 0


def define_registers() -> None:
    registers.define(SCOPE, _apply)
    registers.define(THIRD_COPY_SCOPE, _apply_third_copy)
    # The protection of copies outlasts a mirror, and ends some days after a fail-over.
    registers.keep_all_revisions(SCOPE)
    registers.keep_all_revisions(DECISION_SCOPE, name_contains=f"/{MIRROR_DECISION_PREFIX}")


def _apply(region: str, value: registers.Value) -> None:
    apply_change()


def _apply_third_copy(name: str, _: registers.Value) -> None:
    bucket_name = name.rpartition("/")[2]
    write_holds.apply_hold(bucket_name, registers.read(write_holds.SCOPE, bucket_name))


def apply_change() -> None:
    """Follow a change of a mirror or of its main region, in the transaction of that change."""
    cache.invalidate()
    write_holds.update_buckets()


def active_mirrors() -> Sequence[Mirror]:
    """Return the accepted mirrors, by the name of the other region."""
    return _cached_mirrors("")


@cache.cached
def _cached_mirrors(_: str) -> Sequence[Mirror]:
    return _read_mirrors()


def _read_mirrors() -> Sequence[Mirror]:
    return tuple(
        parse_mirror(region, value) for region, value in sorted(_stored_mirrors()) if value
    )


def active_mirror_with(region: str) -> Mirror | None:
    return next((mirror for mirror in active_mirrors() if mirror.region == region), None)


def main_region(mirror: Mirror) -> str:
    """Return the mirror's main region: its origin, until a fail-over of the whole mirror."""
    return _cached_roles(mirror).main


def main_since_ms(mirror: Mirror) -> int:
    """Return since when the mirror has had its present main region."""
    return max(mirror.since_ms, _cached_roles(mirror).since_ms)


def counts_since_ms(mirror: Mirror, bucket: Bucket) -> int:
    """Return from when on this region's changes of a bucket are meant for the other region too.

    What was done to a copy while the mirror left it out must not reach the original.
    """
    own, since_ms = settings.RS3GW_REGION, mirror.covered_since_ms(bucket.name)
    was_main = main_region(mirror) == own and main_since_ms(mirror) <= since_ms
    is_made_here = bucket.region == own and str(bucket.incarnation) not in mirror.adopted
    is_original = was_main or (is_made_here and mirror.writes == WRITES_BOTH)
    return mirror.since_ms if is_original or mirror.origin == own else since_ms


def last_end_hlc(region: str) -> int:
    """Return when a mirror with a region last ended; 0 if none has."""
    revisions = RegisterRevision.objects.filter(register__scope=SCOPE, register__name=region)
    return max(revisions.filter(is_deleted=True).values_list("hlc", flat=True), default=0)


def mirror_history_with(region: str) -> Sequence[Mirror]:
    """Return all terms that mirrors with a region have had, also those of ended mirrors."""
    revisions = RegisterRevision.objects.filter(register__scope=SCOPE, register__name=region)
    values = revisions.order_by("hlc").values_list("value", flat=True)
    return [parse_mirror(region, value) for value in values if value]


def accepted_mirror_history() -> Sequence[Mirror]:
    """Return the latest mirror that this region has accepted from each origin, even if it ended."""
    revisions = RegisterRevision.objects.filter(register__scope=SCOPE, is_deleted=False)
    values = revisions.order_by("hlc").values_list("register__name", "value")
    latest = {region: value for region, value in values if value and value["origin"] == region}
    return [parse_mirror(region, value) for region, value in latest.items()]


def taken_over_ms(mirror: Mirror) -> int:
    """Return when this region became main, by its own clock; 0 if it is or ended as the standby."""
    return _recorded_as_main_ms(mirror, settings.RS3GW_REGION)


def handed_over_ms(mirror: Mirror) -> int:
    """Return when this region learned that the other one has taken over; 0 if it has not."""
    return _recorded_as_main_ms(mirror, mirror.region)


def first_standby_ms(mirror: Mirror) -> int:
    """Return when this region first became the standby: the origin at its first fail-over."""
    revisions = RegisterRevision.objects.filter(
        register__scope=DECISION_SCOPE, register__name=_register_name(mirror)
    )
    if mirror.origin == mirror.region:
        return mirror.since_ms
    return hlc.physical_ms(min(revisions.values_list("hlc", flat=True), default=0))


def _recorded_as_main_ms(mirror: Mirror, region: str) -> int:
    name = _register_name(mirror)
    revisions = RegisterRevision.objects.filter(
        register__scope=DECISION_SCOPE, register__name=name, is_winner=True, is_deleted=False
    )
    since_hlc = 0
    for written_hlc, decision in revisions.order_by("-hlc").values_list("hlc", "value"):
        if _resolve_roles(mirror, decision).main != region:
            break
        since_hlc = written_hlc
    return hlc.physical_ms(since_hlc)


def sends_all_buckets(mirror: Mirror) -> bool:
    """Return whether this region needs a rule for each bucket of a mirror, also for its copies."""
    roles = _cached_roles(mirror)
    return mirror.writes == WRITES_BOTH or roles.main == settings.RS3GW_REGION or roles.is_moving


def decision_name(mirror: Mirror) -> str:
    """Return the name that stands for a whole mirror in the decisions and reports of fail-overs."""
    return f"{MIRROR_DECISION_PREFIX}{mirror.mirror_id}"


def _register_name(mirror: Mirror) -> str:
    return f"{mirror.region}/{decision_name(mirror)}"


def _cached_roles(mirror: Mirror) -> _Roles:
    return _resolve_roles(mirror, _stored_decisions("").get(_register_name(mirror)))


@cache.cached
def _stored_decisions(_: str) -> dict[str, registers.Value]:
    names = [_register_name(mirror) for mirror in _read_mirrors()]
    rows = Register.objects.filter(scope=DECISION_SCOPE, name__in=names, is_deleted=False)
    return dict(rows.values_list("name", "value"))


def _resolve_roles(mirror: Mirror, decision: registers.Value) -> _Roles:
    if decision is None:
        return _Roles(mirror.origin)
    main = str(decision["current_main"]) or mirror.origin
    since_ms = int(str(decision["at_ms"])) if decision["main"] == main else 0
    return _Roles(main, str(decision["next_main"]), bool(decision["is_moving"]), since_ms)


def _write_refusal_by_mirror() -> list[tuple[Mirror, bool]]:
    """Return each mirror, and whether this region refuses its writes.

    This runs in transactions, for which another thread may have cached an outdated value.
    """
    found = []
    for mirror in _read_mirrors():
        roles = _resolve_roles(mirror, registers.read(DECISION_SCOPE, _register_name(mirror)))
        is_standby = roles.main == mirror.region and mirror.writes == WRITES_MAIN
        found.append((mirror, is_standby or roles.next_main == mirror.region))
    return found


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
        if refuses and mirror.covers(name):
            raise CreationRefused(name, mirror.region)


def includes_bucket(mirror: Mirror, bucket: Bucket) -> bool:
    """Return whether a bucket of this region is part of a mirror, as source or as copy."""
    is_covered = mirror.has_bucket(
        bucket.name,
        own=settings.RS3GW_REGION,
        made_in=bucket.region,
        made_at_ms=round(bucket.created_at.timestamp() * 1000),
        incarnation=str(bucket.incarnation),
    )
    return is_covered and not is_third_region_copy(mirror, bucket.region, bucket.name)


def is_third_region_copy(mirror: Mirror, made_in: str, name: str) -> bool:
    """Return whether a region other than the mirror's origin has sent a copy to this standby."""
    if mirror.origin != mirror.region or made_in in (settings.RS3GW_REGION, mirror.origin):
        return False
    record = registers.read(THIRD_COPY_SCOPE, third_copy_register(mirror, made_in, name))
    return record is not None and not record.get("is_agreed")


def third_copy_register(mirror: Mirror, made_in: str, name: str) -> str:
    return f"{mirror.mirror_id}/{made_in}/{name}"


def origins_with_bucket(incarnation: str) -> list[str]:
    """Return the origin whose mirror has a bucket of this standby, if there is one."""
    accepted = [mirror for mirror in active_mirrors() if mirror.origin == mirror.region]
    bucket = selectors.find_exact_incarnation(incarnation) if accepted else None
    return [one.origin for one in accepted if bucket and includes_bucket(one, bucket)]


def mirrors_with_bucket(bucket: Bucket) -> Sequence[Mirror]:
    """Return the mirrors that a bucket is part of; a covered name alone is not enough."""
    return [mirror for mirror in active_mirrors() if includes_bucket(mirror, bucket)]


def is_main_for(bucket: Bucket) -> bool:
    """Return whether this region is the main region of all mirrors that a bucket is part of."""
    return all(
        main_region(mirror) == settings.RS3GW_REGION for mirror in mirrors_with_bucket(bucket)
    )

"""Predicts the effects of losing some members or regions.

It finds the buckets that would refuse writes, the bodies left with one copy or none, and the
seconds of writes that would be missing.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from cluster.core.config import ReplicationMode
from cluster.core.voting_sets import Electorate
from replication.repair.core.room_for_copies import RoomCheck
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.copy_tally import Tally


@dataclass(frozen=True, slots=True, kw_only=True)
class BucketFacts:
    """A bucket's name and write mode, as far as they matter in an outage."""

    name: str
    mode: ReplicationMode
    degrade_after_seconds: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Backlog:
    """The backlog of one destination.

    Attributes:
        destination: Node or region.
        changes: Changes that have not arrived there.
        size_bytes: Bytes of their bodies.
        age_seconds: Age of the oldest of them.
        written_bytes_per_second: What is written for it, over the last minutes.
        rate_bytes_per_second: The most that its link has carried; 0 when that is not known.
    """

    destination: str
    changes: int = 0
    size_bytes: int = 0
    age_seconds: float = 0.0
    written_bytes_per_second: float = 0.0
    rate_bytes_per_second: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class RegionOutage:
    """The predicted effects of an unreachable region.

    Attributes:
        destination: The region.
        missing_seconds: Age of the oldest change that would be lost with this side at the end.
        missing_bytes: Bytes of bodies that it would not have.
        catch_up_seconds: How long it takes afterwards; None when the link is too slow to ever catch
            up, or its rate is unknown.
    """

    destination: str
    missing_seconds: float
    missing_bytes: int
    catch_up_seconds: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Outage:
    """The predicted effects of losing some members.

    Attributes:
        has_majority: Whether the rest still form a majority.
        refusing: Buckets that refuse writes until a member is back.
        degrading: Buckets that refuse writes at first and accept them after
            `degrade_after_seconds`.
        single: Bodies of which one copy is left.
        unreadable: Bodies of which none is left until a member comes back.
        only_there: Changes that no other member has yet, by member.
        is_exact: Whether the numbers of objects are no estimates.
        room: Whether the others could rebuild the copies.
    """

    nodes: tuple[str, ...]
    has_majority: bool
    refusing: tuple[str, ...] = ()
    degrading: tuple[str, ...] = ()
    single: Load = Load()
    unreadable: Load = Load()
    only_there: Mapping[str, int]
    single_objects: int = 0
    unreadable_objects: int = 0
    is_exact: bool = True
    room: RoomCheck = RoomCheck()


@dataclass(frozen=True, slots=True, kw_only=True)
class RegionFacts:
    """The state of this region that an outage prediction needs.

    Attributes:
        electorate: Whose agreement counts.
        reachable: Members that can be reached now.
        only_there: Changes that each member has and no other, where known.
    """

    electorate: Electorate
    reachable: frozenset[str]
    buckets: tuple[BucketFacts, ...]
    copies: Tally
    only_there: Mapping[str, int]


def predict_node_outage(gone: Collection[str], region: RegionFacts) -> Outage:
    """Predict an outage of these members."""
    left = region.reachable - set(gone)
    has_majority = region.electorate.is_reached(left)
    has_all = region.electorate.current <= left
    refusing: list[str] = []
    degrading: list[str] = []
    for bucket in region.buckets:
        if bucket.mode == ReplicationMode.QUORUM and not has_majority:
            refusing.append(bucket.name)
        elif bucket.mode == ReplicationMode.SYNCHRONOUS and not has_all:
            (degrading if bucket.degrade_after_seconds else refusing).append(bucket.name)
    copies = region.copies.without(gone)
    unreadable, weak = copies.unreadable, copies.at_most_below(2)
    single = Load(weak.bodies - unreadable.bodies, max(0, weak.size_bytes - unreadable.size_bytes))
    return Outage(
        nodes=tuple(sorted(gone)),
        has_majority=has_majority,
        refusing=tuple(sorted(refusing)),
        degrading=tuple(sorted(degrading)),
        single=single,
        unreadable=unreadable,
        only_there={n: region.only_there[n] for n in sorted(gone) if region.only_there.get(n)},
    )


def predict_region_outage(backlog: Backlog, *, lasts_seconds: float) -> RegionOutage:
    """Predict an outage of a region, given its present backlog."""
    written = backlog.written_bytes_per_second
    missing_bytes = backlog.size_bytes + int(written * lasts_seconds)
    spare = backlog.rate_bytes_per_second - written
    catch_up = missing_bytes / spare if spare > 0 else None
    return RegionOutage(
        destination=backlog.destination,
        missing_seconds=backlog.age_seconds + lasts_seconds,
        missing_bytes=missing_bytes,
        catch_up_seconds=0.0 if not missing_bytes else catch_up,
    )

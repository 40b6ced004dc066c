"""The terms of a mirror, as both regions store and exchange them.

The origin offered the mirror, and its partner accepted it. `mirror_membership` decides from the
terms which buckets are part of it.
"""

from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from itertools import takewhile

from replication.regions.core.drill_names import DRILL_PREFIX
from rs3gw.common import json_codec
from rs3gw.storage.core.bucket_name_rules import INTERNAL_BUCKET

WRITES_MAIN = "main"
WRITES_BOTH = "both"
# A mirror's fail-over is decided like that of a bucket, under a name that no bucket can have.
MIRROR_DECISION_PREFIX = "*"


@dataclass(frozen=True, slots=True, kw_only=True)
class Terms:
    """Which buckets a mirror covers, and which regions take their writes.

    Attributes:
        include: Patterns of bucket names; none means all buckets.
        exclude: Patterns of bucket names that are left out, even if they are included.
        since_ms: When these terms were accepted; 0 in an offer.
    """

    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    writes: str = WRITES_MAIN
    since_ms: int = 0

    def covers(self, bucket_name: str) -> bool:
        is_special = bucket_name == INTERNAL_BUCKET or bucket_name.startswith(DRILL_PREFIX)
        if is_special or _matches_any_pattern(bucket_name, self.exclude):
            return False
        return not self.include or _matches_any_pattern(bucket_name, self.include)


@dataclass(frozen=True, slots=True, kw_only=True)
class StandbyTerms(Terms):
    """The terms of the origin's mirror with another standby, from `since_ms` on."""

    region: str

    @property
    def is_end(self) -> bool:
        return "*" in self.exclude


@dataclass(frozen=True, slots=True, kw_only=True)
class Mirror(Terms):
    """An accepted mirror with the other region `region`; `since_ms` is when it began.

    Attributes:
        region: Not part of the JSON, which both regions share; it is the register's name.
        mirror_id: The same in both regions; a mirror that is offered after an end has a new one.
        revisions: All terms that it has had, oldest first. Empty if they never changed.
        adopted: Incarnations of buckets that the accepting region made itself, and into which a
            rule of the origin already copied.
        foreign: Names that a rule of the origin already copied into another account's bucket.
        inherited: Regions whose buckets the origin had when the mirror began: third ones, and the
            accepting region if it had lost its data or an ended mirror had its buckets. Those
            buckets count as the origin's.
        unrelated: Incarnations of such regions' buckets that stay outside the mirror.
        offer_id: The offer that was accepted last.
        standbys: All terms that the origin has had with other standbys, oldest first, as far as
            the accepting region knows them. Buckets that are made under them count as the origin's.
        announced_standbys: At the origin, also those that the accepting region has yet to confirm.
    """

    region: str = ""
    origin: str
    mirror_id: str = ""
    revisions: tuple[Terms, ...] = ()
    adopted: frozenset[str] = frozenset()
    foreign: frozenset[str] = frozenset()
    inherited: frozenset[str] = frozenset()
    unrelated: frozenset[str] = frozenset()
    offer_id: str = ""
    standbys: tuple[StandbyTerms, ...] = ()
    announced_standbys: tuple[StandbyTerms, ...] = ()

    @property
    def other_standbys(self) -> list[str]:
        """The third regions to which the origin is mirrored now."""
        latest = {terms.region: terms for terms in self.standbys}
        return sorted(region for region, terms in latest.items() if not terms.is_end)

    def may_have_buckets_of(self, region: str) -> bool:
        """Return whether buckets that were made in a region can arrive through this mirror."""
        others = (*self.inherited, *(terms.region for terms in self.standbys))
        return region in (self.region, self.origin, *others)

    def covered_since_ms(self, name: str) -> int:
        """Return since when the terms have covered a bucket's name without a break."""
        covering = list(takewhile(lambda terms: terms.covers(name), reversed(self.revisions)))
        return covering[-1].since_ms if covering else self.since_ms

    def to_json(self) -> dict[str, object]:
        value: dict[str, object] = json_codec.encode(self)
        del value["region"]
        sets = ("adopted", "foreign", "inherited", "unrelated")
        return value | {name: sorted(getattr(self, name)) for name in sets}


@dataclass(frozen=True, slots=True, kw_only=True)
class Offer(Terms):
    """Terms that the region `origin` has offered, for a new mirror or for the existing one."""

    offer_id: str
    origin: str
    offered_ms: int
    is_declined: bool = False

    @property
    def terms(self) -> Terms:
        return Terms(include=self.include, exclude=self.exclude, writes=self.writes)

    def with_terms(self, terms: Terms) -> Offer:
        return replace(self, include=terms.include, exclude=terms.exclude, writes=terms.writes)


@dataclass(frozen=True, slots=True, kw_only=True)
class Offers:
    """What is stored of a `mirrors.core.State` beside its mirror, which has its own register."""

    mirror: None = None
    offer: Offer | None = None
    ended: tuple[str, ...] = ()


def standby_terms(region: str, terms: Terms) -> StandbyTerms:
    return StandbyTerms(
        region=region, include=terms.include, exclude=terms.exclude, since_ms=terms.since_ms
    )


def _matches_any_pattern(name: str, patterns: tuple[str, ...]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)

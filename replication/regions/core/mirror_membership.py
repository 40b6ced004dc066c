"""Decides why a bucket is part of a mirror, or why it is not.

Both regions have the same agreement, so both reach the same result for a bucket and its copy. The
result does not depend on the present patterns: a bucket that is left out keeps its reason.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from replication.regions.core.mirror_agreement import Mirror, Terms


class Reason(StrEnum):
    MADE_AT_ORIGIN = "made_at_origin"
    MADE_AT_PARTNER = "made_at_partner"
    MADE_AT_OTHER_STANDBY = "made_at_other_standby"
    # The partner made it earlier, and a rule of the origin already copied into it.
    ADOPTED = "adopted"
    # Another region made it, and the origin had it when the mirror began.
    INHERITED = "inherited"
    # These two keep a bucket out.
    PARTNERS_OWN = "partners_own"
    THIRD_REGIONS_OWN = "third_regions_own"

    @property
    def is_member(self) -> bool:
        return self not in (Reason.PARTNERS_OWN, Reason.THIRD_REGIONS_OWN)


@dataclass(frozen=True, slots=True, kw_only=True)
class Creation:
    """Where and when one incarnation of a bucket was made."""

    name: str
    incarnation: str
    region: str
    at_ms: int


def decide(mirror: Mirror, made: Creation, *, own: str) -> Reason:
    if made.region == mirror.origin:
        return Reason.MADE_AT_ORIGIN
    is_earlier = made.at_ms < mirror.since_ms
    if is_earlier and made.region in mirror.inherited and made.incarnation not in mirror.unrelated:
        return Reason.INHERITED
    if made.region not in (own, mirror.region):
        of_standby = [terms for terms in mirror.standbys if terms.region == made.region]
        is_passed_on = not is_earlier and _was_covered(made, of_standby)
        return Reason.MADE_AT_OTHER_STANDBY if is_passed_on else Reason.THIRD_REGIONS_OWN
    if made.incarnation in mirror.adopted:
        return Reason.ADOPTED
    is_covered = _was_covered(made, mirror.revisions or (mirror,))
    return Reason.MADE_AT_PARTNER if is_covered else Reason.PARTNERS_OWN


def _was_covered(made: Creation, oldest_first: Sequence[Terms]) -> bool:
    earlier = [terms for terms in oldest_first if terms.since_ms <= made.at_ms]
    return bool(earlier) and earlier[-1].covers(made.name)

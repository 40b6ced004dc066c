"""Compares the terms of mirrors, and merges what two regions know of their mirror.

Terms get wider only when the partner accepts an offer. Either region may narrow them or end the
mirror alone, and the other one follows when it hears of that.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from typing import Any

from replication.core.filters import ReplicationFilter
from replication.core.rules import Rule, sort_by_priority
from replication.regions.core.mirror_agreement import (
    WRITES_BOTH,
    WRITES_MAIN,
    Mirror,
    Offer,
    StandbyTerms,
    Terms,
    standby_terms,
)
from replication.regions.core.mirror_rule_checks import describe_copy_changes
from rs3gw.common import json_codec

PATTERNS_MAX = 200
ENDED_IDS_MAX = 20
_PATTERN = re.compile(r"[a-z0-9.*?-]{1,63}")
_ID = re.compile(r"[0-9a-f]{1,32}")
_FULL_COPY: Mapping[str, Any] = {
    "is_mirror": True,
    "is_enabled": True,
    "filter": ReplicationFilter(),
    "transforms": (),
    "delete_markers": True,
    "version_deletes": True,
    "expiries": True,
    "replica_changes": True,
    "encryption": True,
}


def make_terms(
    include: Iterable[str] = (), exclude: Iterable[str] = (), writes: str = WRITES_MAIN
) -> Terms:
    """Return terms with sorted patterns; raises `ValueError` if they are invalid."""
    terms = Terms(
        include=_validate_patterns(include), exclude=_validate_patterns(exclude), writes=writes
    )
    if writes not in (WRITES_MAIN, WRITES_BOTH):
        raise ValueError(f'writes is "{WRITES_MAIN}" or "{WRITES_BOTH}"')
    return terms


def _validate_patterns(given: Iterable[str]) -> tuple[str, ...]:
    patterns = sorted(set(given))
    if len(patterns) > PATTERNS_MAX:
        raise ValueError(f"give at most {PATTERNS_MAX} patterns")
    for pattern in patterns:
        if not _PATTERN.fullmatch(pattern):
            raise ValueError(
                f"{pattern[:70]!r} is not a pattern of bucket names; use lower-case letters, "
                "digits, dots, hyphens, * and ?, as in logs-*"
            )
    return tuple(patterns)


def comparable_terms(terms: Terms) -> Terms:
    """Return only the patterns and `writes`, so that terms can be compared."""
    return Terms(include=terms.include, exclude=terms.exclude, writes=terms.writes)


def may_widen_terms(former: Terms, wanted: Terms) -> bool:
    """Return whether new terms may cover more buckets, or change which regions take writes."""
    includes_more = not _are_patterns_covered(wanted.include or ("*",), former.include or ("*",))
    excludes_less = not _are_patterns_covered(former.exclude, wanted.exclude)
    return includes_more or excludes_less or wanted.writes != former.writes


def _are_patterns_covered(patterns: Iterable[str], others: Sequence[str]) -> bool:
    # A ? in the wider pattern would match a * in the narrower one.
    return all(
        any(one == other or ("?" not in other and fnmatchcase(one, other)) for other in others)
        for one in patterns
    )


def common_terms(ours: Terms, theirs: Terms) -> Terms:
    """Return terms that cover no bucket which either of them leaves out."""
    theirs = replace(comparable_terms(theirs), writes=ours.writes)
    if not may_widen_terms(theirs, ours):
        return comparable_terms(ours)
    if not may_widen_terms(ours, theirs):
        return theirs
    include = {
        one for one in ours.include if _are_patterns_covered([one], theirs.include or ("*",))
    }
    include |= {
        one for one in theirs.include if _are_patterns_covered([one], ours.include or ("*",))
    }
    is_empty = not include and bool(ours.include or theirs.include)
    exclude = {"*"} if is_empty else {*ours.exclude, *theirs.exclude}
    return replace(theirs, include=tuple(sorted(include)), exclude=tuple(sorted(exclude)))


def with_terms(mirror: Mirror, terms: Terms, now_ms: int) -> Mirror:
    """Return a mirror that has other terms from now on."""
    if comparable_terms(terms) == comparable_terms(mirror):
        return mirror
    earlier = mirror.revisions or (replace(comparable_terms(mirror), since_ms=mirror.since_ms),)
    return replace(
        mirror,
        include=terms.include,
        exclude=terms.exclude,
        writes=terms.writes,
        revisions=(*earlier, replace(comparable_terms(terms), since_ms=now_ms)),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class State:
    """What a region knows of its mirror with another one.

    Attributes:
        ended: IDs of the latest mirrors that ended, and of offers that will never be accepted.
        last_mirror_ms: In a state that was sent, when the sender's last mirror with us began.
        is_unfilled: In a state that was sent, whether the sender's refill has not finished.
    """

    mirror: Mirror | None = None
    offer: Offer | None = None
    ended: tuple[str, ...] = ()
    last_mirror_ms: int = 0
    is_unfilled: bool = False

    @property
    def open_offer(self) -> Offer | None:
        return None if self.offer is None or self.offer.is_declined else self.offer

    def without_offer(self) -> State:
        """Return the state after the offer was withdrawn, declined or replaced."""
        return replace(self, offer=None).with_ended(self.offer.offer_id) if self.offer else self

    def without_mirror(self) -> State:
        state = replace(self.without_offer(), mirror=None)
        return state.with_ended(self.mirror.mirror_id) if self.mirror else state

    def with_ended(self, ended_id: str) -> State:
        ended = tuple(dict.fromkeys((*self.ended, ended_id)))
        return replace(self, ended=ended[-ENDED_IDS_MAX:])

    def to_json(self) -> dict[str, object]:
        value: dict[str, object] = json_codec.encode(self)
        return value | {"mirror": self.mirror and self.mirror.to_json()}


def parse_state(region: str, message: Mapping[str, object]) -> State:
    """Return the state that another region has sent; raises `ValueError`."""
    state = json_codec.decode(State, message)
    mirror, offer = state.mirror, state.offer
    if offer and not _ID.fullmatch(offer.offer_id):
        raise ValueError("an ID is not hexadecimal")
    others = (*mirror.standbys, *mirror.announced_standbys) if mirror else ()
    for terms in filter(None, (offer, mirror, *others)):
        make_terms(writes=terms.writes)
        # Merged terms have the patterns of both regions, so their number is not checked.
        if not all(map(_PATTERN.fullmatch, (*terms.include, *terms.exclude))):
            raise ValueError("a pattern is invalid")
    mirror = mirror and replace(mirror, region=region)
    return replace(state, mirror=mirror, ended=state.ended[-ENDED_IDS_MAX:])


def accept_offer(state: State, region: str, at_ms: int, found: Mirror | None = None) -> State:
    """Return the state after its offer was accepted; `found` names the exceptional buckets."""
    offer = state.offer
    assert offer is not None
    first = Mirror(
        region=region,
        origin=offer.origin,
        mirror_id=offer.offer_id,
        include=offer.include,
        exclude=offer.exclude,
        writes=offer.writes,
        since_ms=at_ms,
    )
    mirror = with_terms(state.mirror or first, offer.terms, at_ms)
    found = found or mirror
    mirror = replace(
        mirror,
        offer_id=offer.offer_id,
        adopted=mirror.adopted | found.adopted,
        foreign=mirror.foreign | found.foreign,
        inherited=mirror.inherited | found.inherited,
        unrelated=mirror.unrelated | found.unrelated,
    )
    return replace(state, mirror=mirror, offer=None)


def offer_after_pairing(state: State, offer: Offer, their_mirror_id: str) -> State:
    """Return the state after a region has used a token. A mirror that it has lost starts anew."""
    mirror = state.mirror
    former = mirror or (
        state.offer.terms if state.offer and state.offer.origin == offer.origin else None
    )
    if former and offer.terms == Terms():
        # A bucket that was left out must not be sent because the token names no terms.
        offer = offer.with_terms(former)
    if mirror and mirror.mirror_id == their_mirror_id:
        is_origin = mirror.origin == offer.origin
        return replace(state.without_offer(), offer=offer) if is_origin else state
    state = replace(state.without_mirror(), offer=offer)
    return state.with_ended(their_mirror_id) if _ID.fullmatch(their_mirror_id) else state


def merge(ours: State, theirs: State, *, own: str, region: str, now_ms: int) -> State:
    """Return this region's state after it has heard that of `region`."""
    if ours.mirror and ours.mirror.mirror_id in theirs.ended:
        ours = ours.without_mirror()
    offer, mirror = ours.open_offer, theirs.mirror
    if offer and offer.origin == own and mirror and mirror.offer_id == offer.offer_id:
        at_ms = int((mirror.revisions or (mirror,))[-1].since_ms)
        ours = accept_offer(ours, region, at_ms, mirror)
    ours = _merge_standbys(_merge_terms(ours, theirs, now_ms), theirs, own)
    return _merge_offers(ours, theirs, own, region)


def with_announced_standbys(mirror: Mirror, others: Sequence[Mirror], now_ms: int) -> Mirror:
    """Return a mirror of the origin that announces the terms of the origin's other mirrors."""
    terms = [standby_terms(one.region, t) for one in others for t in one.revisions or (one,)]
    announced = _oldest_first([*mirror.announced_standbys, *terms])
    ended = set(replace(mirror, standbys=announced).other_standbys) - {m.region for m in others}
    ends = [StandbyTerms(region=one, exclude=("*",), since_ms=now_ms) for one in ended]
    return replace(mirror, announced_standbys=_oldest_first([*announced, *ends]))


def without_standbys(mirror: Mirror) -> Mirror:
    return replace(mirror, standbys=(), announced_standbys=())


def _merge_standbys(ours: State, theirs: State, own: str) -> State:
    """Let the accepting region learn of other standbys first, so that it expects their buckets."""
    mirror, other = ours.mirror, theirs.mirror
    if mirror is None or other is None or mirror.mirror_id != other.mirror_id:
        return ours
    learned = set(other.announced_standbys)
    if mirror.origin == own:
        learned = set(other.standbys) & set(mirror.announced_standbys)
    standbys = _oldest_first([*mirror.standbys, *learned])
    return replace(ours, mirror=replace(mirror, standbys=standbys))


def _oldest_first(terms: Iterable[StandbyTerms]) -> tuple[StandbyTerms, ...]:
    return tuple(sorted(set(terms), key=lambda t: (t.since_ms, t.region, t.include, t.exclude)))


def _merge_terms(ours: State, theirs: State, now_ms: int) -> State:
    mirror, other = ours.mirror, theirs.mirror
    if mirror is None or other is None or mirror.mirror_id != other.mirror_id:
        return ours
    terms = common_terms(mirror, other)
    if mirror.offer_id in theirs.ended:
        # The origin withdrew its offer just before this region accepted it.
        terms = replace(terms, writes=(mirror.revisions[-2:] or (mirror,))[0].writes)
        mirror = replace(mirror, offer_id=str(other.offer_id))
    elif mirror.offer_id != other.offer_id:
        # One region has yet to hear that wider terms were accepted.
        return ours
    return replace(ours, mirror=with_terms(mirror, terms, now_ms))


def _merge_offers(ours: State, theirs: State, own: str, region: str) -> State:
    if ours.offer and ours.offer.offer_id in theirs.ended:
        declined = replace(ours.offer, is_declined=True)
        ours = replace(ours, offer=declined if declined.origin == own else None)
    offer, known = theirs.open_offer, ours.open_offer
    if offer is None or offer.origin != region or offer.offer_id in ours.ended:
        return ours
    if ours.mirror and (ours.mirror.origin == own or ours.mirror.offer_id == offer.offer_id):
        return ours
    if known and (known.origin == own or known.offered_ms >= offer.offered_ms):
        return ours
    return replace(ours, offer=offer)


def blocking_reason(rules: Sequence[Rule], feeder: Rule | None) -> str:
    """Return why a mirror cannot copy a bucket, and what to do; "" if it can.

    Args:
        rules: The bucket's rules to the other region.
        feeder: A rule that copies another bucket to this one's name there.
    """
    if any(rule.is_mirror for rule in rules):
        return ""
    for rule in rules:
        if problem := describe_copy_changes(rule):
            return (
                f"The rule {rule.name} {problem} in {rule.region}, so the mirror cannot copy this "
                "bucket. Delete that rule, or leave the bucket out."
            )
    if feeder is not None:
        return (
            f"The rule {feeder.name} copies {feeder.bucket} to this name in {feeder.region}. "
            "Change that rule, or leave the bucket out."
        )
    return ""


def rule_to_adopt(own_rules: Sequence[Rule]) -> Rule | None:
    """Return the rule of a bucket that becomes the mirror's; None if it needs a new one."""
    ranked = sort_by_priority(own_rules)
    return next((r for r in ranked if r.is_mirror or r.filter == ReplicationFilter()), None)


def is_full_copy(rule: Rule, *, forwards: bool) -> bool:
    """Return whether `widen_to_full_copy` would leave a rule as it is."""
    has_values = all(getattr(rule, name) == value for name, value in _FULL_COPY.items())
    return has_values and (rule.forwards or not forwards)


def widen_to_full_copy(rule: Rule, *, forwards: bool) -> Rule:
    """Return a rule that sends everything; its limits, targets and pause stay."""
    return replace(rule, **_FULL_COPY, forwards=rule.forwards or forwards)

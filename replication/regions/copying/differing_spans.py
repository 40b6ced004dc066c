"""Finds by sums the keys in which a bucket may differ from its copy; `sum_answers` responds.

A copy may differ for good reasons: a filter, or deletes that are not copied. So a span whose keys
were all found right keeps the difference of its two sums, and counts as equal while that stays.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from django.conf import settings
from django.db.models import F, QuerySet, Sum

from cluster.rpc import Endpoint, call
from replication.log.errors import ControlError
from replication.log.senders import Sender
from replication.models import AcceptedDifference
from replication.regions.copying import remote_index
from replication.regions.copying.local_versions import Selection
from replication.regions.copying.remote_index import SumsUnusable
from replication.regions.region_endpoints import (
    CHECK_SUMS,
    COPY_SUMS,
    CopySums,
    SumCheck,
    SumQuestion,
    SumState,
)
from replication.repair.anti_entropy import bucket_sums, index_sums
from replication.repair.anti_entropy.index_queries import RANGES_MAX
from replication.repair.core.sum_arithmetic import (
    MODULUS,
    SECTION_SPANS,
    Addend,
    Range,
    differing_ranges,
)
from rs3gw.common import clock, process_state
from rs3gw.storage import commit

SECTIONS_PER_REQUEST = 8
RECHECK_DELAY_SECONDS = 1.0
# A reason may end while both sums stay the same, as when the copy begins to take ACLs.
RECHECKED_SPANS = 8
_NEVER_MS = 2**62
PASSED_CHECK_SECONDS = 3600.0
FAILED_CHECK_SECONDS = 120.0
# By region and occasion: the result of `check_sums`, and until when it counts.
_checks: dict[object, tuple[bool, float]] = process_state.resettable({})


@dataclass(frozen=True, slots=True)
class SpanDifference:
    span: Range
    only_here: Sequence[Addend]
    only_there: Sequence[Addend]

    @property
    def keys(self) -> set[str]:
        return {one.key for one in (*self.only_here, *self.only_there) if one.key}

    @property
    def versions_only_here(self) -> set[tuple[int, int]]:
        return {(one.actor, one.seq) for one in self.only_here if not one.is_attribute}

    @property
    def amount(self) -> int:
        here, there = (sum(a.amount for a in some) for some in (self.only_here, self.only_there))
        return (here - there) % MODULUS


def check_sums(region: str, sender: Sender, occasion: object, *, with_bodies: bool) -> bool:
    """Have both regions check their sums against their data; return whether they can be used.

    That may take longer than a turn, so all turns and jobs of one occasion share the result.

    Raises:
        PeerError, ControlError: The next turn must try again.
    """
    for key, (_, ends_at) in list(_checks.items()):
        if ends_at < clock.monotonic():
            _checks.pop(key, None)
    if known := _checks.get((region, occasion)):
        return known[0]
    _update_own_sums(recount_rows=index_sums.COMPARISON_ROWS)
    try:
        _call(region, sender, CHECK_SUMS, SumCheck(bodies=with_bodies))
        is_usable, seconds = True, PASSED_CHECK_SECONDS
    except SumsUnusable:
        is_usable, seconds = False, FAILED_CHECK_SECONDS
    _checks[region, occasion] = is_usable, clock.monotonic() + seconds
    return is_usable


def expire_oldest_differences(region: str) -> None:
    """Have some of the accepted differences compared by key again."""
    oldest = AcceptedDifference.objects.filter(region=region).order_by("pk")[:RECHECKED_SPANS]
    if ids := list(oldest.values_list("pk", flat=True)):
        AcceptedDifference.objects.filter(pk__in=ids).delete()


@dataclass(frozen=True, slots=True, kw_only=True)
class SpanSearch:
    """Compares the sums of a bucket. It raises `SumsUnusable`, and as `check_sums` does.

    Attributes:
        basis: Names the rules under which differences are accepted.
        skips_accepted: Whether accepted differences count as equal.
    """

    region: str
    sender: Sender
    selection: Selection
    basis: str
    skips_accepted: bool
    with_bodies: bool

    def batches(self, after: Range) -> Iterator[list[Range]]:
        """Yield the differing spans after one, in order."""
        if bucket_sums.has_stand_ins(self.selection.bucket.pk):
            raise SumsUnusable
        there = self._ask(with_bodies=self.with_bodies)["sums"]
        here = index_sums.section_sums(self.selection.bucket.pk)
        accepted = self._skipped().values_list("actor", F("span") / SECTION_SPANS)
        explained = [(a, n, int(total)) for a, n, total in accepted.annotate(Sum("amount"))]
        sections = [
            section
            for section in differing_ranges(here, [*there, *explained])
            if section >= (after[0], after[1] // SECTION_SPANS)
        ]
        for start in range(0, len(sections), SECTIONS_PER_REQUEST):
            some = sections[start : start + SECTIONS_PER_REQUEST]
            spans = [span for span in self._differing_spans(some) if span > after]
            if len(spans) > RANGES_MAX:
                # Under load most of them differ only by changes that are in transit.
                clock.sleep(RECHECK_DELAY_SECONDS)
                spans = sorted(set(spans).intersection(self._differing_spans(some)))
            yield from (spans[n : n + RANGES_MAX] for n in range(0, len(spans), RANGES_MAX))

    def read(self, spans: Sequence[Range]) -> list[SpanDifference]:
        here = set(bucket_sums.addends(self.selection.bucket.pk, spans))
        there = {Addend(*values) for values in self._ask(spans=spans)["addends"]}
        only_here, only_there = here - there, there - here
        return [
            SpanDifference(
                span,
                [one for one in only_here if one.span == span],
                [one for one in only_there if one.span == span],
            )
            for span in spans
        ]

    def accept(
        self,
        differences: Sequence[SpanDifference],
        until_ms: Mapping[str, int],
        *,
        among: Sequence[Range],
    ) -> None:
        """Accept differences in place of those of some spans; in some keys only until a time."""
        rows = [
            AcceptedDifference(
                region=self.region,
                bucket=self.selection.bucket,
                basis=self.basis,
                actor=one.span[0],
                span=one.span[1],
                amount=one.amount,
                until_ms=min(
                    (until_ms[key] for key in one.keys if key in until_ms), default=_NEVER_MS
                ),
            )
            for one in differences
            if one.amount
        ]

        def write() -> None:
            for actor, span in among:
                self._accepted().filter(actor=actor, span=span).delete()
            AcceptedDifference.objects.bulk_create(rows, ignore_conflicts=True)

        commit.run(write)

    def _accepted(self) -> QuerySet[AcceptedDifference]:
        return AcceptedDifference.objects.filter(bucket=self.selection.bucket, region=self.region)

    def _skipped(self) -> QuerySet[AcceptedDifference]:
        valid = self._accepted().filter(basis=self.basis, until_ms__gt=clock.now_ms())
        return valid if self.skips_accepted else valid.none()

    def _differing_spans(self, sections: Sequence[Range]) -> list[Range]:
        there = self._ask(sections=sections)["sums"]
        for actor, section in sections:
            bounds = section * SECTION_SPANS, (section + 1) * SECTION_SPANS - 1
            accepted = self._skipped().filter(actor=actor, span__range=bounds)
            there += accepted.values_list("actor", "span", "amount")
        return differing_ranges(index_sums.span_sums(sections, self.selection.bucket.pk), there)

    def _ask(
        self,
        *,
        sections: Sequence[Range] = (),
        spans: Sequence[Range] = (),
        with_bodies: bool = False,
    ) -> CopySums:
        place = remote_index.destination_of(self.selection)
        question = SumQuestion(
            bucket=place.bucket,
            incarnation=place.incarnation,
            account=place.account,
            bodies=with_bodies,
            sections=list(sections),
            spans=list(spans),
        )
        answer = _call(self.region, self.sender, COPY_SUMS, question)
        _update_own_sums()
        return answer


def _update_own_sums(recount_rows: int = 0) -> None:
    if not index_sums.update(recount_rows=recount_rows):
        raise _not_ready(settings.RS3GW_REGION)


def _not_ready(region: str) -> ControlError:
    return ControlError(f"{region} is still computing the sums of its index. The job waits for it.")


def _call[Request, Answer: SumState](
    region: str, sender: Sender, endpoint: Endpoint[Request, Answer], request: Request
) -> Answer:
    answer = call(remote_index.peer_of(sender).client, endpoint, request)
    if not answer["is_ready"]:
        raise _not_ready(region)
    if not answer["is_usable"]:
        raise SumsUnusable
    return answer

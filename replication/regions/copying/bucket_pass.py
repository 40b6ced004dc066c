"""A job's pass over one bucket: over the spans whose sums differ, or else over all keys.

Its place is `cursor_key`, or `span` in the job's tally. The tally also has the pass's counts.
"""

import hashlib
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace

from replication.jobs.turns import Turn
from replication.log.senders import Sender
from replication.models import CopyJob, CopyKind
from replication.regions.agreed import mirror_terms, receipts
from replication.regions.copying import compare_and_copy, local_versions, receipt_tally, resending
from replication.regions.copying.compare_and_copy import PageResult
from replication.regions.copying.differing_spans import SpanSearch
from replication.regions.copying.job_sender import send_events
from replication.regions.copying.local_versions import Dot, Selection
from replication.regions.copying.remote_index import SumsUnusable
from replication.regions.copying.selected_totals import counts_only_selected
from replication.regions.copying.unfinished_passes import SCHEDULED, SavedPass
from replication.regions.copying.unsendable_gaps import BODIES
from replication.repair.anti_entropy.index_queries import KEYS_MAX
from replication.repair.core.sum_arithmetic import SPAN_ENTRIES, Range
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.storage import usage

# Reading the hashes of a span costs about as much as comparing so many versions by key.
SPAN_COST = 16
_NO_COUNTS = {"objects": 0, "bytes": 0, "left": 0, "read": 0}
_BEFORE_ALL_SPANS = (-1, 0)


class BucketPass:
    """`budget` is how many versions the job may compare by key without repairing any."""

    def __init__(
        self, turn: Turn[CopyJob], sender: Sender, selection: Selection, budget: float
    ) -> None:
        self._turn, self._job, self._sender = turn, turn.job, sender
        self._selection, self._budget = selection, budget
        self._basis = _basis_of(turn.job, selection)
        # A key may come up in several spans, and must count once.
        self._unsettled: set[str] = set()

    def run(self, *, by_sums: bool) -> bool:
        """Return whether the job may go on to the next bucket; False if the turn has ended."""
        job, saved = self._job, SavedPass(self._job, self._selection.bucket, self._basis)
        self._begin_or_continue(saved)
        if self._compare(by_sums=by_sums):
            receipt_tally.finish(job)
            saved.finish()
        elif job.tally["read"] >= self._budget:
            saved.pause()
        else:
            return False
        job.cursor_key, job.tally = "", {}
        return True

    def _begin_or_continue(self, saved: SavedPass) -> None:
        job, selection = self._job, self._selection
        if job.cursor_bucket != selection.bucket.name:
            job.cursor_bucket, job.cursor_key, job.tally = selection.bucket.name, "", {}
        receipt_tally.begin_or_continue(job, selection)
        if not receipt_tally.has_begun(job):
            if not job.is_dry_run:
                send_events(self._turn, self._sender, local_versions.bucket_setup_events(selection))
            if SCHEDULED in job.options:
                saved.resume()
        job.tally = _NO_COUNTS | job.tally

    def _compare(self, *, by_sums: bool) -> bool:
        """Return whether the end of the bucket was reached."""
        is_refused = resending.bucket_refusal_reason(self._selection.ranked[0])
        # A comparison gives up its walk once the other region has sums; a copy job goes on.
        is_copying = self._job.cursor_key and not {SCHEDULED, "failover"} & self._job.options.keys()
        if by_sums and not (is_refused or is_copying):
            with suppress(SumsUnusable):
                return self._compare_by_sums()
        return self._compare_all_keys()

    def _should_continue(self) -> bool:
        return self._job.tally["read"] < self._budget and self._turn.should_continue()

    def _compare_all_keys(self) -> bool:
        job = self._job
        pages = compare_and_copy.pages(self._turn, self._sender, self._selection, job.cursor_key)
        while self._should_continue():
            page = next(pages)
            self._count_page(page)
            job.cursor_key = page.until
            if not page.until:
                # `should_continue` saves often enough; a commit for each small bucket is slow.
                return True
            self._turn.save()
        return False

    def _compare_by_sums(self) -> bool:
        job = self._job
        versions, size_bytes = usage.versions_and_bytes([self._selection.bucket.pk])
        if job.kind != CopyKind.VERIFY and versions <= SPAN_ENTRIES:
            # One request compares all its keys.
            raise SumsUnusable
        if not self._should_continue():
            return False
        search = SpanSearch(
            region=job.region,
            sender=self._sender,
            selection=self._selection,
            basis=self._basis,
            skips_accepted=bool(
                {SCHEDULED, "failover", receipt_tally.RECOUNT} & job.options.keys()
            ),
            with_bodies=bool(job.options.get(BODIES)),
        )
        actor, span = job.tally.get("span", _BEFORE_ALL_SPANS)
        batches: Iterable[list[Range]] = search.batches(after=(actor, span))
        if (
            job.kind != CopyKind.VERIFY
            and "failover" not in job.options
            and "span" not in job.tally
        ):
            batches = _unless_most_differ(batches, versions)
        for spans in batches:
            self._compare_spans(search, spans)
            job.cursor_key, job.tally["span"] = "", list(spans[-1])
            self._turn.save()
            if not self._should_continue():
                return False
        if counts_only_selected(job, self._selection):
            versions = max(job.total_objects, job.tally["objects"])
            size_bytes = max(job.total_bytes, job.tally["bytes"])
        self._count_done(versions - job.tally["objects"], size_bytes - job.tally["bytes"])
        return True

    def _compare_spans(self, search: SpanSearch, spans: Sequence[Range]) -> None:
        differences = search.read(spans)
        keys = sorted({key for one in differences for key in one.keys} - self._unsettled)
        wanted_there: set[Dot] = set()
        retained_until_ms: dict[str, int] = {}
        for start in range(0, len(keys), KEYS_MAX):
            some = replace(self._selection, keys=keys[start : start + KEYS_MAX])
            for page in compare_and_copy.pages(self._turn, self._sender, some):
                self._count_page(page)
                self._unsettled |= page.unsettled
                wanted_there |= page.wanted_there
                retained_until_ms |= page.retained_until_ms
                if self._turn.is_halted():
                    raise TransferInterrupted
        self._job.tally["read"] += SPAN_COST * len(spans)
        # Other jobs do not look for every kind of difference.
        if self._job.kind == CopyKind.VERIFY and not self._job.rule:
            harmless = [
                one
                for one in differences
                if self._unsettled.isdisjoint(one.keys)
                # What has replaced a version in the copy lies in another span, and may get lost.
                if wanted_there.isdisjoint(one.versions_only_here)
            ]
            search.accept(harmless, retained_until_ms, among=spans)

    def _count_page(self, page: PageResult) -> None:
        self._count_done(page.objects, page.size_bytes)
        self._job.tally["left"] += page.left
        self._job.tally["read"] += 0 if page.repaired else page.objects + page.unnamed

    def _count_done(self, objects: int, size_bytes: int) -> None:
        self._job.done_objects += objects
        self._job.done_bytes += size_bytes
        self._job.tally["objects"] += objects
        self._job.tally["bytes"] += size_bytes


def _unless_most_differ(batches: Iterable[list[Range]], versions: int) -> list[list[Range]]:
    """Raise `SumsUnusable` for a first copy: a walk needs fewer round trips."""
    found, spans_left = [], versions / SPAN_ENTRIES / 2
    for spans in batches:
        found.append(spans)
        if (spans_left := spans_left - len(spans)) < 0:
            raise SumsUnusable
    return found


def _basis_of(job: CopyJob, selection: Selection) -> str:
    """Return a hash of all besides the two indexes that decides what a copy should have."""
    receiver, mirror = receipts.receiver_id(job.region), mirror_terms.active_mirror_with(job.region)
    rules = [
        (receipts.basis_of(rule, selection.bucket.incarnation, receiver), rule.selects_since_ms)
        for rule in selection.ranked
    ]
    roles = mirror and (mirror_terms.main_region(mirror), mirror.writes)
    return hashlib.sha256(repr((rules, roles)).encode()).hexdigest()[:16]

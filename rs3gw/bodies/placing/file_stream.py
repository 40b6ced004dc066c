"""Sends one set of files to its nodes, all in one pass over the body.

A node that fails drops out, and so does one that is far behind while the write can do without it.
The caller learns from `shares` what each node has made of its files.
"""

import secrets
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from dataclasses import dataclass, field, replace

from django.conf import settings

from rs3gw.bodies.core.file_sets import Files
from rs3gw.bodies.placing import member_files, own_files
from rs3gw.bodies.placing.file_endpoints import SegmentWrite
from rs3gw.bodies.placing.own_files import Result
from rs3gw.common import clock, database, identity
from rs3gw.storage.core.file_segments import Cutter, Gatherer, Segment
from rs3gw.storage.core.pieces import Block, Piece
from rs3gw.storage.disks import disk_priority, segment_writes
from rs3gw.storage.disks.parallel_disks import BEHIND_FACTOR
from rs3gw.storage.disks.segment_writes import UNSYNCED_BYTES_MAX, TemporaryFile, Terms

# A node is overdue when it has kept the others waiting for this time, plus that of its bytes.
OVERDUE_SECONDS = 2.0
OVERDUE_BYTES_PER_SECOND = 8 * 2**20
# A node that the write cannot do without gets the write's timeout, plus the time of its bytes.
BYTES_PER_SECOND_MIN = 2**20
# The longest wait for one segment if no client waits. A silent member fails much earlier.
PATIENT_SECONDS_MAX = 900.0
# How many segments are under way to a member. A longer line needs more to stay busy.
SEGMENTS_UNDER_WAY, SEGMENTS_UNDER_WAY_IF_FAR = 2, 8


@dataclass(slots=True)
class Share:
    """The files of one node.

    Attributes:
        asked: Those that it was to store.
        pieces: Those that have taken every segment so far.
        temporary: Their names there; None until it has created them.
        result: Its last answer, with the full disks of all answers.
        patience_seconds: How much longer the other nodes wait for it.
    """

    node_id: str
    terms: Terms
    asked: Sequence[Piece]
    pieces: Sequence[Piece]
    temporary: Mapping[Piece, TemporaryFile] | None = None
    result: Result = field(default_factory=Result)
    is_overdue: bool = False
    patience_seconds: float = 0.0
    under_way: deque[Future[Result]] = field(default_factory=deque)

    def take(self, result: Result) -> None:
        self.pieces = [piece for piece in self.pieces if piece in result.files]
        self.temporary = {piece: result.files[piece] for piece in self.pieces}
        result.full_disks += self.result.full_disks
        result.error = result.error or self.result.error
        self.result = result


class FileStream:
    """Call `send` for each segment's chunks, and then `finish`; or else `abort`.

    Args:
        terms: For each node. All have the same `name`.
        is_named: That name is the body's hash.
        may_give_up: Says whether the write can do without these nodes. None to wait for all,
            also on a narrow or broken line.
    """

    def __init__(
        self,
        files: Files,
        terms: Mapping[str, Terms],
        *,
        expected_bytes: int,
        is_named: bool,
        may_give_up: Callable[[Collection[str]], bool] | None,
    ) -> None:
        self.shares = [Share(node, terms[node], own, own) for node, own in files.items()]
        for share in self.shares:
            share.patience_seconds = OVERDUE_SECONDS
        name = self.shares[0].terms.name if is_named else secrets.token_hex(8)
        self._cutter = Cutter({p for own in files.values() for p in own}, name, expected_bytes)
        self._own, self._may_give_up = identity.load().node_id, may_give_up
        self.k, self._is_line_narrow = self._cutter.k, False
        # No file is in place before this time.
        self.ended_at = clock.monotonic()

    def file_count(self, without: Collection[str] = ()) -> int:
        """Return how many files have taken every segment so far."""
        return sum(len(one.pieces) for one in self.shares if one.node_id not in without)

    def send_all(self, chunks: Iterable[bytes], sha256: str) -> None:
        """Send a whole body. If reading it fails, nothing is stored."""
        gatherer = Gatherer()
        try:
            for chunk in chunks:
                for some in gatherer.add(chunk):
                    self.send(some)
                if not self.file_count():
                    return
            self.finish(gatherer.rest, sha256)
        except BaseException:
            self.abort()
            raise

    def send(self, chunks: Sequence[Block]) -> None:
        """Return when the nodes have created their files, and are not far behind with the rest."""
        segment = self._cutter.cut(chunks)
        self._write(segment)
        began_at = clock.monotonic()
        self._wait(self._under_way_max if segment.offset else lambda _: 0, segment.size_bytes)
        self._is_line_narrow = clock.monotonic() - began_at > OVERDUE_SECONDS

    def finish(self, chunks: Sequence[Block], sha256: str) -> None:
        """Send the last bytes, and wait until the nodes have their files in place."""
        segment = self._cutter.cut(chunks, sha256)
        self._wait(lambda _: 0, segment.size_bytes)
        self.ended_at = clock.monotonic()
        self._write(segment)
        self._wait(lambda _: 0, segment.size_bytes + min(segment.offset, UNSYNCED_BYTES_MAX))

    def abort(self) -> None:
        for share in self.shares:
            self._drop(share)

    def _write(self, segment: Segment) -> None:
        own = None
        for share in (share for share in self.shares if share.pieces):
            data = {piece: segment.data[piece] for piece in share.pieces}
            lost = len(share.asked) - len(share.pieces)
            terms = replace(share.terms, may_lose=share.terms.may_lose - lost) if lost else None
            request = SegmentWrite(
                Segment(segment.offset, segment.size_bytes, data, segment.ending),
                share.temporary,
                terms or share.terms,
                disk_priority.is_background.get(),
            )
            if share.node_id == self._own:
                own = share, request
            else:
                is_patient = self._may_give_up is None
                sent = member_files.start_write(share.node_id, request, is_patient=is_patient)
                share.under_way.append(sent)
        if own:
            began_at = clock.monotonic()
            own[0].take(own_files.write(own[1]))
            self._excuse(self.shares, clock.monotonic() - began_at)

    def _wait(self, allowed: Callable[[str], int], size_bytes: int) -> None:
        """Wait until no node has more segments under way than it is allowed."""
        for share in self.shares:
            share.patience_seconds += size_bytes * len(share.pieces) / OVERDUE_BYTES_PER_SECOND
        seconds_max = seconds_max_for(size_bytes) if self._may_give_up else PATIENT_SECONDS_MAX
        late = self._behind(allowed)
        while late:
            database.release_connections()
            began_at, patience = clock.monotonic(), min(one.patience_seconds for one in late)
            has_answer = _wait_for_any(late, min(patience, seconds_max))
            if not has_answer and not self._can_do_without(late):
                has_answer = _wait_for_any(late, seconds_max - patience)
            if not has_answer:
                for share in late:
                    share.is_overdue = True
                    self._drop(share)
                return
            waited_seconds, last, late = clock.monotonic() - began_at, late, self._behind(allowed)
            self._excuse(late, waited_seconds)
            if not late and len(self.shares) > 1:
                for share in last:
                    share.patience_seconds -= waited_seconds

    def _can_do_without(self, shares: Sequence[Share]) -> bool:
        return bool(self._may_give_up and self._may_give_up([share.node_id for share in shares]))

    def _under_way_max(self, node_id: str) -> int:
        """That is while the next segment arrives, which is then sent too."""
        needs_more = not self._is_line_narrow and not member_files.is_near(node_id)
        return (SEGMENTS_UNDER_WAY_IF_FAR if needs_more else SEGMENTS_UNDER_WAY) - 1

    def _behind(self, allowed: Callable[[str], int]) -> list[Share]:
        for share in self.shares:
            while share.under_way and share.under_way[0].done():
                before = share.temporary
                share.take(share.under_way.popleft().result())
                if not share.pieces and not share.result.holding:
                    share.temporary = before
                    self._drop(share)
        return [s for s in self.shares if s.under_way and len(s.under_way) > allowed(s.node_id)]

    @staticmethod
    def _excuse(shares: Iterable[Share], seconds: float) -> None:
        """Another node has needed so long too. Under load, all are slow."""
        for share in shares:
            share.patience_seconds += BEHIND_FACTOR * seconds

    def _drop(self, share: Share) -> None:
        files = list((share.temporary or {}).values())
        share.pieces, share.temporary = [], {}
        share.under_way.clear()
        if files and share.node_id == self._own:
            segment_writes.discard(files)
        elif files:
            member_files.discard(share.node_id, files)


def overdue_seconds(size_bytes: int) -> float:
    return OVERDUE_SECONDS + size_bytes / OVERDUE_BYTES_PER_SECOND


def seconds_max_for(size_bytes: int) -> float:
    return float(settings.RS3GW_WRITE_TIMEOUT_SECONDS + size_bytes / BYTES_PER_SECOND_MIN)


def _wait_for_any(shares: Sequence[Share], seconds: float) -> bool:
    oldest = [share.under_way[0] for share in shares]
    return bool(wait(oldest, max(0.0, seconds), FIRST_COMPLETED).done)

"""Asks another region about the next pages of a bucket early, so that round trips overlap."""

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass

from cluster.rpc import peer_threads
from replication.log.senders import Original, Sender
from replication.regions.copying import local_versions, remote_index
from replication.regions.core.copy_comparison import ComparisonResponse, KeyRange
from replication.regions.region_endpoints import COPIES

PAGES_AHEAD_MAX = 6


@dataclass(frozen=True, slots=True, kw_only=True)
class PageQuestion:
    """A page of this node's index; `written` has this region's frontiers from before it."""

    written: Mapping[int, int]
    page: local_versions.Page
    expected: Sequence[Original]
    span: KeyRange
    destination: remote_index.Destination


class PagesAhead:
    """Reads further ahead with each page, until `forget`; `read` returns the page after a key."""

    def __init__(self, region: str, sender: Sender, read: Callable[[str], PageQuestion]) -> None:
        self._sender, self._read = sender, read
        self._asked: deque[tuple[PageQuestion, Future[ComparisonResponse]]] = deque()
        self._threads_key = region, COPIES.method, f"{COPIES.path} ahead"
        self._depth = 0
        # One page for an S3 endpoint may use all its connections already.
        self._may_overlap = remote_index.is_rs3gw(sender)

    def take(self, after: str) -> tuple[PageQuestion, ComparisonResponse]:
        """Return the page after a key and the answer to it, or raise `PeerError`."""
        if self._asked and self._asked[0][0].span.after != after:
            self.forget()
        depth, self._depth = self._depth, min(PAGES_AHEAD_MAX, self._depth + 3)
        if not (depth and self._may_overlap):
            question = self._read(after)
            return question, self._ask(question)
        if not self._asked:
            self._start(after)
        while len(self._asked) < depth and (until := self._asked[-1][0].page.until):
            self._start(until)
        question, answer = self._asked.popleft()
        return question, answer.result()

    def forget(self) -> None:
        """Drop the early answers; they would be out of date after a repair."""
        self._asked.clear()
        self._depth = 0

    def _start(self, after: str) -> None:
        question = self._read(after)
        answer = peer_threads.start(self._threads_key, lambda: self._ask(question))
        self._asked.append((question, answer))

    def _ask(self, question: PageQuestion) -> ComparisonResponse:
        return remote_index.compare(
            self._sender, question.destination, question.span, question.expected
        )

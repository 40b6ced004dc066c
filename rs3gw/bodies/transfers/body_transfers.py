"""The state of a transfer of bodies to or from one peer, and the HTTP requests that it makes.

A *body* is the stored bytes of an object, named by their SHA-256. A request carries one or more
*spans*, which are ranges of bodies. A `Push` sends bodies, and a `Pull` fetches them.
`transfer_runs.run` carries a transfer out.
"""

from abc import ABC, abstractmethod
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from cluster.errors import BrokenAnswer, ConnectionWasClosed
from cluster.rpc.body_formats import PARSE_ERRORS
from cluster.transport import STREAM_TIMEOUT_SECONDS, PeerClient
from rs3gw.bodies.body_endpoints import (
    FRAMES_CONTENT_TYPE,
    READ_TIMEOUT_SECONDS,
    SPAN_RESULTS,
    SPANS_PATH,
    SpanResults,
    WantedBodies,
)
from rs3gw.bodies.core import body_spans
from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.core.encrypted_streams import BrokenStream
from rs3gw.bodies.core.transfer_window import MEDIUM_BYTES_MAX
from rs3gw.bodies.sources.member_disks import MemberDisk
from rs3gw.bodies.transfers import span_streams
from rs3gw.bodies.transfers.stream_encoding import StreamEncoding
from rs3gw.storage.core.byte_ranges import ByteRange
from rs3gw.storage.disks import partial_bodies
from rs3gw.storage.disks.body_folders import BYTES_PER_SECOND_MIN
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import StorageError

# Passes chunks on within a bandwidth limit.
Paced = Callable[[Iterable[bytes]], Iterable[bytes]]
# The most characters of a request's path and query: proxies allow 8 KiB for the request line.
TARGET_BYTES_MAX = 8000


@dataclass(frozen=True, slots=True)
class SentBytes:
    """Bytes that crossed the link, and their size before compression and encryption."""

    wire_bytes: int = 0
    plain_bytes: int = 0

    def plus(self, other: SentBytes) -> SentBytes:
        return SentBytes(self.wire_bytes + other.wire_bytes, self.plain_bytes + other.plain_bytes)


@dataclass(slots=True)
class CarriedBatch:
    """A batch of events that travels with each request for its bodies.

    Attributes:
        text: The batch as the value of a query parameter.
        results: The encoded results, once a request has applied the batch; until then "".
    """

    text: str
    results: str = ""


class Transfer(ABC):
    """Only `move` may be called by other threads than the one that runs the transfer.

    Attributes:
        failed: Why bodies have not arrived, by hash, in words that follow their sender's name.
        error: What ended the transfer early.
        awaited_bytes: The size of the transfer if it carries a batch of events, else 0.
    """

    def __init__(
        self, client: PeerClient, wanted: Sequence[Body], missing: Mapping[str, Sequence[ByteRange]]
    ) -> None:
        self.client = client
        self.is_large = sum(size for _, size in wanted) > len(wanted) * MEDIUM_BYTES_MAX
        self._stored: list[Body] = []
        self.failed: dict[str, str] = {}
        self.error: BaseException | None = None
        self.sent = SentBytes()
        self.awaited_bytes = 0
        self._waiting = deque(
            span for body in wanted for span in body_spans.spans_of(*body, missing.get(body[0]))
        )
        self._unanswered_bytes: Counter[str] = Counter()
        for span in self._waiting:
            self._unanswered_bytes[span.sha256] += span.length

    def has_requests(self) -> bool:
        while self._waiting and self._waiting[0].sha256 not in self._unanswered_bytes:
            self._waiting.popleft()
        return bool(self._waiting) and self.error is None

    def take_request(self, target_bytes: int) -> list[Span]:
        return body_spans.take_request(self._waiting, target_bytes)

    def take_stored(self) -> list[Body]:
        """Return the bodies that have arrived since the last call."""
        stored, self._stored = self._stored, []
        return stored

    @abstractmethod
    def move(self, spans: Sequence[Span], paced: Paced) -> SpanResults:
        """Carry out one request."""

    def record(self, spans: Sequence[Span], results: SpanResults, wire_bytes: int) -> None:
        moved_bytes = sum(span.length for span in spans if span.sha256 not in results["failed"])
        self.sent = self.sent.plus(SentBytes(wire_bytes, moved_bytes))
        unanswered = self._unanswered_bytes
        for span in (span for span in spans if span.sha256 in unanswered):
            unanswered[span.sha256] -= span.length
            if span.sha256 in results["stored"]:
                self._stored.append(span.body)
                del unanswered[span.sha256]
            elif span.sha256 in results["failed"] or not span.length:
                self.failed[span.sha256] = results["failed"].get(span.sha256, "sent only a part")
                del unanswered[span.sha256]
            elif not unanswered[span.sha256]:
                self._waiting.appendleft(body_spans.final_span(*span.body))


class Push(Transfer):
    """A transfer that sends bodies to a peer.

    Args:
        answer: Says what the peer has of the bodies from an interrupted transfer. It is None if
            they were not offered; the peer may then decline them.
        carried: The batch that the peer is to apply as soon as it has all its bodies.
    """

    def __init__(
        self,
        client: PeerClient,
        wanted: Sequence[Body],
        answer: WantedBodies | None,
        coding: StreamEncoding | None = None,
        carried: CarriedBatch | None = None,
    ) -> None:
        super().__init__(client, wanted, answer.get("missing", {}) if answer else {})
        self._coding, self._carried, self._is_offered = coding, carried, answer is not None
        self.awaited_bytes = 0 if carried is None else self._unanswered_bytes.total()

    def record(self, spans: Sequence[Span], results: SpanResults, wire_bytes: int) -> None:
        super().record(spans, results, wire_bytes)
        if self._carried is not None and not self._carried.results:
            self._carried.results = results.get("batch_results", "")

    def _target_of(self, spans: Sequence[Span]) -> str:
        """Return the path and query of a request, with the batch of events if that fits into it."""
        target = _path_of(spans) if self._is_offered else f"{_path_of(spans)}&unoffered=1"
        if self._carried is None:
            return target
        with_batch = f"{target}&batch={self._carried.text}"
        return with_batch if len(with_batch) <= TARGET_BYTES_MAX else target

    def move(self, spans: Sequence[Span], paced: Paced) -> SpanResults:
        try:
            return self._put_spans(spans, paced)
        except ConnectionWasClosed:
            return self._put_spans(spans, paced)

    def _put_spans(self, spans: Sequence[Span], paced: Paced) -> SpanResults:
        checked_bytes = sum(span.size_bytes for span in spans if not span.length)
        response = self.client.send_stream(
            "PUT",
            self._target_of(spans),
            paced(span_streams.encode(spans, span_streams.read_anywhere, self._coding)),
            None,
            content_type=FRAMES_CONTENT_TYPE,
            timeout_seconds=STREAM_TIMEOUT_SECONDS + checked_bytes / BYTES_PER_SECOND_MIN,
        )
        try:
            return SPAN_RESULTS.decode(response.body)
        except PARSE_ERRORS:
            raise BrokenAnswer from None


class Pull(Transfer):
    """Fetches bodies from a peer, and stores them here; a member has them on `disk`."""

    def __init__(
        self, client: PeerClient, wanted: Sequence[Body], disk: MemberDisk | None = None
    ) -> None:
        super().__init__(client, wanted, partial_bodies.missing_ranges(wanted))
        self.disk = disk

    def move(self, spans: Sequence[Span], paced: Paced) -> SpanResults:
        try:
            return self._get_spans(spans, paced)
        except BrokenStream as error:
            raise BrokenAnswer(f"{self.client.name} sent a broken stream: {error}") from None
        except StorageError as error:
            # Other bodies may be smaller, or go to another disk.
            problem = f"has it, but it cannot be stored here. {error.message}"
            return SpanResults(stored=[], failed={span.sha256: problem for span in spans})

    def _get_spans(self, spans: Sequence[Span], paced: Paced) -> SpanResults:
        return span_streams.store(spans, paced(self._get(_path_of(spans))), keys=())

    def _get(self, path: str) -> Iterator[bytes]:
        with self.client.open_stream(path, timeout_seconds=READ_TIMEOUT_SECONDS) as chunks:
            yield from chunks


def _path_of(spans: Sequence[Span]) -> str:
    return f"{SPANS_PATH}?spans={body_spans.format_spans(spans)}"

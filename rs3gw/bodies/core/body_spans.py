"""Divides bodies into requests: many small ones share a request, and a large one needs many."""

import re
from collections import deque
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from rs3gw.storage.core.byte_ranges import ByteRange

# Their names fit into the 8 KiB that proxies allow for a request line.
SPANS_MAX = 64
_SPAN = re.compile(r"([0-9a-f]{64})\.([0-9]{1,15})\.([0-9]{1,15})\.([0-9]{1,15})")


class Span(NamedTuple):
    """A body or a piece of it. An empty piece asks the receiver to put the others together."""

    sha256: str
    size_bytes: int
    start: int
    length: int

    @property
    def body(self) -> tuple[str, int]:
        return self.sha256, self.size_bytes

    @property
    def is_whole(self) -> bool:
        return self.length == self.size_bytes

    @property
    def name(self) -> str:
        return ".".join(map(str, self))


def final_span(sha256: str, size_bytes: int) -> Span:
    return Span(sha256, size_bytes, size_bytes, 0)


def spans_of(sha256: str, size_bytes: int, missing: Sequence[ByteRange] | None) -> list[Span]:
    """Return what to move of a body; `missing` is None if its receiver has nothing of it."""
    if missing is None or not all(0 <= start < end <= size_bytes for start, end in missing):
        missing = [(0, size_bytes)]
    spans = [Span(sha256, size_bytes, start, end - start) for start, end in missing]
    return spans or [final_span(sha256, size_bytes)]


def take_request(waiting: deque[Span], target_bytes: int) -> list[Span]:
    """Remove and return the spans of the next request: up to `target_bytes`, or half more."""
    first = waiting.popleft()
    if first.length > target_bytes * 1.5:
        rest = first._replace(start=first.start + target_bytes, length=first.length - target_bytes)
        waiting.appendleft(rest)
        return [first._replace(length=target_bytes)]
    spans, room_bytes = [first], target_bytes - first.length
    while first.length and waiting and 0 < waiting[0].length <= room_bytes:
        if len(spans) == SPANS_MAX:
            break
        spans.append(waiting.popleft())
        room_bytes -= spans[-1].length
    return spans


def format_spans(spans: Iterable[Span]) -> str:
    return "-".join(span.name for span in spans)


def parse_spans(text: str) -> list[Span]:
    """Read what `format_spans` wrote; raise `ValueError` for anything else."""
    spans = []
    for name in text.split("-", SPANS_MAX - 1):
        match = _SPAN.fullmatch(name)
        span = match and Span(match[1], int(match[2]), int(match[3]), int(match[4]))
        if not span or span.start + span.length > span.size_bytes:
            raise ValueError(f"Name up to {SPANS_MAX} spans as sha256.size.start.length.")
        spans.append(span)
    return spans

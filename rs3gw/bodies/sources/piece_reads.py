"""Reads a span of a body from its pieces, a few stripes at a time and from all disks at once.

Data pieces are plain slices, so nothing is decoded while they answer. Any other piece takes the
place of one that is gone, damaged or late.
"""

from collections import Counter, deque
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from statistics import median_low

from cluster.errors import PeerError
from cluster.rpc import peer_threads
from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.sources.piece_places import StoredPiece
from rs3gw.common import clock, crowd, database, process_state
from rs3gw.storage.core import erasure_code
from rs3gw.storage.core.pieces import Block, Stripes
from rs3gw.storage.disks import disk_priority
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.disks.piece_files import BLOCKS_PER_READ

# A piece is late when it takes this many times as long as recent reads did. With a fixed time, busy
# disks would get further reads just when they can least afford them.
LATE_FACTOR, LATE_SECONDS_MIN, LATE_SECONDS_MAX = 4, 0.3, 2.0
# Repairs step back from busy disks on purpose.
BACKGROUND_LATE_SECONDS = 5.0
WAIT_SECONDS_MAX = 60.0
Reading = Future[list[Block]]
_recent_seconds: deque[float] = process_state.resettable(deque(maxlen=32))


def read(span: Span, found: Collection[StoredPiece]) -> Iterator[bytes]:
    """Yield a span, as far as enough of these pieces can be read."""
    start, end = span.start, span.start + span.length
    quick = Counter(one.piece.k for one in found if not one.is_slow)
    # The form with the most pieces to spare goes around a late one best.
    for k in sorted({one.piece.k for one in found}, key=lambda k: (k - quick[k], k)):
        reader = _Reader(span.body, [one for one in found if one.piece.k == k])
        # Damage to many pieces may lie in different stripes of one read.
        for stripes_at_once in (BLOCKS_PER_READ, 1):
            for chunk in reader.read(start, end, stripes_at_once) if start < end else ():
                start += len(chunk)
                yield chunk
            if reader.has_waited:
                break


def read_each(body: Body, chosen: Sequence[StoredPiece]) -> Iterator[dict[int, Block]]:
    """Yield each stripe's blocks of exactly these pieces; it ends where one fails."""
    stripes = Stripes(chosen[0].piece.k, body[1]).all
    for first in stripes[::BLOCKS_PER_READ]:
        some = stripes[first : first + BLOCKS_PER_READ]
        running = {one.piece.number: _start(one, body, some) for one in chosen}
        peer_threads.release_database()
        wait(running.values(), WAIT_SECONDS_MAX)
        blocks = {number: _take_blocks(reading) for number, reading in running.items()}
        if not all(blocks.values()):
            return
        yield from ({n: own[index] for n, own in blocks.items()} for index in range(len(some)))


def is_intact(body: Body, stored: StoredPiece) -> bool:
    """Return whether every block of a stored piece can be read and matches its checksum."""
    stripes = Stripes(stored.piece.k, body[1]).all
    return len(stripes) > 0 and len(stripes) == sum(1 for _ in read_each(body, [stored]))


def _start(stored: StoredPiece, body: Body, stripes: range) -> Reading:
    is_background, began_at = disk_priority.is_background.get(), clock.monotonic()

    def read_and_time() -> list[Block]:
        blocks = stored.read(body, stripes)
        if blocks and not is_background:
            _recent_seconds.append(clock.monotonic() - began_at)
        return blocks

    return peer_threads.start(
        (stored.key, "piece", "repair" if is_background else ""), read_and_time
    )


def _late_seconds() -> float:
    if disk_priority.is_background.get():
        return BACKGROUND_LATE_SECONDS
    usual_seconds = median_low(_recent_seconds.copy() or [LATE_SECONDS_MIN])
    return min(LATE_SECONDS_MAX, LATE_SECONDS_MIN + LATE_FACTOR * usual_seconds)


def _take_blocks(reading: Reading) -> list[Block]:
    if not reading.done() or isinstance(reading.exception(), PeerError):
        return []
    blocks = reading.result().copy()
    # An idle thread keeps its last result.
    reading.result().clear()
    return blocks


def _number(stored: StoredPiece) -> int:
    return stored.piece.number if stored.piece.k > 1 else 0


class _Reader:
    """One read from pieces of the same k. Those that were late or failed are asked last."""

    def __init__(self, body: Body, found: Sequence[StoredPiece]) -> None:
        self.body, self.layout = body, Stripes(found[0].piece.k, body[1])
        self.found, self.avoided = found, {one for one in found if one.is_slow}
        self.has_waited = False

    def read(self, start: int, end: int, stripes_at_once: int) -> Iterator[bytes]:
        windows = self._windows(start, end, stripes_at_once)
        window = next(windows, None)
        while window:
            # In a crowd, each slow client would keep what was read ahead.
            following = None if crowd.is_present() else next(windows, None)
            if not window.wait():
                return
            yield from window.chunks()
            window = following or next(windows, None)

    def _windows(self, start: int, end: int, stripes_at_once: int) -> Iterator[_Window]:
        left = self.layout.covering(start, end - start)
        while left:
            count = 1 if crowd.is_present() else stripes_at_once
            yield _Window(self, left[:count], start, end)
            left = left[count:]


class _Window:
    """Some stripes, whose reads begin at once."""

    def __init__(self, reader: _Reader, stripes: range, start: int, end: int) -> None:
        self._reader, self._layout, self._stripes = reader, reader.layout, stripes
        self._start, self._end = start, end
        self._slices = [self._layout.slices(stripe, start, end) for stripe in stripes]
        self._needed = set[int]().union(*self._slices)
        self._blocks: dict[int, list[Block]] = {}
        self._running: dict[Reading, StoredPiece] = {}
        self._unasked, self._late = list(reader.found), set[StoredPiece]()
        self._asked_at = clock.monotonic()
        self._ask()

    def _is_enough(self, numbers: Collection[int]) -> bool:
        return self._needed.issubset(numbers) or len(numbers) >= self._layout.k

    def _ask(self) -> None:
        def rank(one: StoredPiece) -> tuple[bool, ...]:
            return one in self._reader.avoided, _number(one) not in self._needed, not one.is_here

        expected = {*self._blocks, *map(_number, set(self._running.values()) - self._late)}
        for one in sorted(self._unasked, key=rank):
            if _number(one) not in expected and not self._is_enough(expected):
                self._unasked.remove(one)
                self._running[_start(one, self._reader.body, self._stripes)] = one
                self._asked_at = clock.monotonic()
                expected.add(_number(one))

    def wait(self) -> bool:
        """Return whether enough blocks have arrived."""
        self._asked_at = clock.monotonic()
        database.release_connections()
        while self._running and not self._is_enough(self._blocks):
            are_all_late = self._late.issuperset(self._running.values())
            left_seconds = max(0.0, self._asked_at + _late_seconds() - clock.monotonic())
            seconds = WAIT_SECONDS_MAX if are_all_late else left_seconds
            done, _ = wait(self._running, seconds, FIRST_COMPLETED)
            if not done and are_all_late:
                break
            self._take(done)
            self._ask()
        self._reader.has_waited = bool(self._late)
        return self._is_enough(self._blocks)

    def _take(self, done: Collection[Reading]) -> None:
        if not done:
            self._late.update(self._running.values())
            self._reader.avoided |= self._late
        for reading in done:
            stored = self._running.pop(reading)
            if blocks := _take_blocks(reading):
                self._blocks[_number(stored)] = blocks
            else:
                self._reader.avoided.add(stored)

    def chunks(self) -> Iterator[bytes]:
        for index, (stripe, slices) in enumerate(zip(self._stripes, self._slices, strict=True)):
            blocks = {number: own[index] for number, own in self._blocks.items()}
            if slices.keys() <= blocks.keys():
                yield b"".join(blocks[number][part] for number, part in slices.items())
            else:
                first, size_bytes = self._layout.start_of(stripe), self._layout.stripe_bytes(stripe)
                data = erasure_code.decode(self._layout.k, blocks, size_bytes)
                yield data[max(0, self._start - first) : self._end - first]

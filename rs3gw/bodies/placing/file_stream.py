"""Writes the copies or erasure-coded pieces of an object to several nodes at once, in one pass.

A client's write and a repair both use a `FileStream`, once they have planned which node gets which
files of the *body* (the object's stored bytes). The type `Piece` names one such file, even a whole
copy. `k` is the number of files that are needed to restore the body, so it is 1 for whole copies.

The stream takes the body in *segments* of about 2 MiB, encodes each segment once, and sends every
node its *share*: the bytes of the files planned for that node. This node's share is written
directly, and the others go over the network. Nodes write to temporary files, and move them into
place with the last segment.

A node that fails is dropped from the stream. The stream does not replace the node, and raises no
error even if all nodes are dropped. The caller reads the outcome from `FileStream.shares`.

Only a few segments may be in flight to each node, as in a TCP window. A node with a full window
*blocks* the stream, which waits for the node's answer and drops the node if the wait times out.
This node itself never times out, because the stream writes its share in the calling thread.

The timeout is long if the write needs the node. If the write can do without the node, the timeout
is the node's *patience*: a budget of waiting time for the whole body, which keeps one slow node
from slowing down the write. The patience starts at 2 seconds, and changes by three rules:

1. Bytes earn time: one second for every 8 MiB that the node has to write.
2. Load earns time: twice the time that another node has needed meanwhile. This allows for a load
   that slows down all nodes.
3. Being the last to answer costs time: the length of that wait.

For example, a node earns 0.25 seconds for each segment of 2 MiB. If it alone blocks the stream for
0.5 seconds each time, its patience is used up after about eight segments.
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

# The patience with which a node starts, and the rate at which bytes earn more (rule 1).
OVERDUE_SECONDS = 2.0
OVERDUE_BYTES_PER_SECOND = 8 * 2**20
# The slowest rate of writing that the timeout `seconds_max_for` allows for.
BYTES_PER_SECOND_MIN = 2**20
# The longest wait for one segment, in seconds, if `may_give_up` is None. The request to a
# node that does not answer at all fails much earlier.
PATIENT_SECONDS_MAX = 900.0
# The window: how many segments may be in flight to a near node (one with a short round trip), and
# to a far node. A connection with a long round trip needs more segments to stay busy.
SEGMENTS_UNDER_WAY, SEGMENTS_UNDER_WAY_IF_FAR = 2, 8


@dataclass(slots=True)
class Share:
    """The files that one node is to store, and how far the node has got.

    A share is in one of three states:

    - Writing: `being_written` is not empty.
    - Finished: `being_written` is empty, and `result.holding` lists the node's files of the body.
    - Dropped: `being_written` and `result.holding` are both empty.

    Attributes:
        terms: The node's instructions: how to choose its disks, and how many files it may lose.
        asked: The files that the node was asked to store.
        being_written: The files of `asked` that are still being written. A file that fails is
            removed.
        temporary: The temporary file for each file being written; None before the first answer.
        result: The node's last answer. Its `full_disks` (how many disks had no room) and its
            `error` also cover the earlier answers.
        is_overdue: Whether the node was dropped because it was too slow.
        patience_seconds: What is left of the node's patience; it may be negative. `FileStream` sets
            the starting value.
        under_way: The node's future answer to each segment in flight, the oldest first.
    """

    node_id: str
    terms: Terms
    asked: Sequence[Piece]
    being_written: Sequence[Piece]
    temporary: Mapping[Piece, TemporaryFile] | None = None
    result: Result = field(default_factory=Result)
    is_overdue: bool = False
    patience_seconds: float = 0.0
    under_way: deque[Future[Result]] = field(default_factory=deque)

    def take(self, result: Result) -> None:
        """Update the share with the node's answer to a segment."""
        # `result.files` has the temporary files that have received the segment. It is empty after
        # the last segment, which has moved the files into place.
        self.being_written = [piece for piece in self.being_written if piece in result.files]
        self.temporary = {piece: result.files[piece] for piece in self.being_written}
        # The new answer replaces the previous answer, so carry over the problems reported before.
        result.full_disks += self.result.full_disks
        result.error = result.error or self.result.error
        self.result = result


class FileStream:
    """Writes one body into a set of files on several nodes.

    Call `send` for each segment but the last, and then `finish`; or call `abort` to give up.
    `send_all` does all of that for a body that can be read from an iterator.

    Args:
        files: The files to write, by node ID. All have the same `k`.
        terms: The instructions for each node, by node ID. All have the same `Terms.name`, a text
            that equal bodies share and from which a node computes the order of its disks.
        expected_bytes: The size of the body; 0 if it is not known.
        is_named: Whether `Terms.name` is the body's hash, which is then known in advance.
        may_give_up: Given the IDs of slow nodes, returns whether the write can do without them.
            This selects the timeout for those nodes:

            - True: the nodes' patience.
            - False: `seconds_max_for`.
            - No function (None): `PATIENT_SECONDS_MAX`, for a write that is in no hurry. The
              stream then also resends segments to unreachable nodes.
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
        self.shares = [
            Share(node, terms[node], asked=pieces, being_written=pieces)
            for node, pieces in files.items()
        ]
        for share in self.shares:
            share.patience_seconds = OVERDUE_SECONDS
        # The checksums in the pieces are seeded with the body's hash, or else with a unique text.
        checksum_seed = self.shares[0].terms.name if is_named else secrets.token_hex(8)
        all_pieces = {piece for pieces in files.values() for piece in pieces}
        # The cutter turns each segment of the body into the bytes for each file.
        self._cutter = Cutter(all_pieces, checksum_seed, expected_bytes)
        self._own_node_id = identity.load().node_id
        self._may_give_up = may_give_up
        self.k = self._cutter.k
        # Whether the previous `send` was blocked for more than `OVERDUE_SECONDS`.
        self._was_last_wait_long = False
        # When `finish` began to send the last segment. No file can be in place before that time.
        self.ended_at = clock.monotonic()

    def file_count(self, without: Collection[str] = ()) -> int:
        """Return how many files are still being written, not counting those on nodes `without`."""
        return sum(
            len(share.being_written) for share in self.shares if share.node_id not in without
        )

    def send_all(self, chunks: Iterable[bytes], sha256: str) -> None:
        """Send a whole body, and finish the stream. If reading fails, nothing is stored.

        If all nodes have dropped out, it returns without reading the rest.
        """
        # The gatherer groups the chunks into segments.
        gatherer = Gatherer()
        try:
            for chunk in chunks:
                for segment_chunks in gatherer.add(chunk):
                    self.send(segment_chunks)
                if not self.file_count():
                    return
            self.finish(gatherer.rest, sha256)
        except BaseException:
            self.abort()
            raise

    def send(self, chunks: Sequence[Block]) -> None:
        """Send one segment to all nodes, and wait until no node blocks the stream.

        The first segment must be answered by all nodes, because the answers name the temporary
        files to which the following segments are appended.
        """
        segment = self._cutter.cut(chunks)
        self._send_segment(segment)
        began_at = clock.monotonic()
        in_flight_max = _none_in_flight if segment.offset == 0 else self._in_flight_max_for
        self._wait_while_blocked(in_flight_max, segment.size_bytes)
        self._was_last_wait_long = clock.monotonic() - began_at > OVERDUE_SECONDS

    def finish(self, chunks: Sequence[Block], sha256: str) -> None:
        """Send the last segment, and wait until the nodes have their files in place."""
        segment = self._cutter.cut(chunks, sha256)
        # The last segment moves the files into place, so all earlier ones must be answered first.
        self._wait_while_blocked(_none_in_flight, segment.size_bytes)
        self.ended_at = clock.monotonic()
        self._send_segment(segment)
        # The nodes now sync their files, so they also get time for earlier bytes not yet synced.
        unsynced_bytes = min(segment.offset, UNSYNCED_BYTES_MAX)
        self._wait_while_blocked(_none_in_flight, segment.size_bytes + unsynced_bytes)

    def abort(self) -> None:
        """Stop writing, and have all nodes delete their temporary files."""
        for share in self.shares:
            self._drop(share)

    def _send_segment(self, segment: Segment) -> None:
        """Start sending a segment to the other nodes, and meanwhile write this node's share."""
        own_share = own_request = None
        for share in (share for share in self.shares if share.being_written):
            request = _request_for(share, segment)
            if share.node_id == self._own_node_id:
                own_share, own_request = share, request
            else:
                retries_if_unreachable = self._may_give_up is None
                answer = member_files.start_write(
                    share.node_id, request, is_patient=retries_if_unreachable
                )
                share.under_way.append(answer)
        if own_share and own_request:
            began_at = clock.monotonic()
            own_share.take(own_files.write(own_request))
            # Patience rule 2: the other nodes earn time from this node's write.
            self._extend_patience(self.shares, clock.monotonic() - began_at)

    def _wait_while_blocked(self, in_flight_max: Callable[[str], int], size_bytes: int) -> None:
        """Wait until no node blocks the stream; on a timeout, drop all nodes that still block it.

        Args:
            in_flight_max: Returns, for a node ID, how many segments may still be unanswered when
                this method returns. A node with more blocks the stream.
            size_bytes: How many bytes are written to each file. More bytes allow a longer wait.
        """
        # Patience rule 1: bytes earn time.
        for share in self.shares:
            share.patience_seconds += (
                size_bytes * len(share.being_written) / OVERDUE_BYTES_PER_SECOND
            )
        full_timeout = seconds_max_for(size_bytes) if self._may_give_up else PATIENT_SECONDS_MAX
        blocking = self._take_answers_and_find_blocking(in_flight_max)
        # Each round waits for one answer from any blocking node, with a new timeout.
        while blocking:
            # Return this thread's database connection to the pool for the time of the wait.
            database.release_connections()
            began_at = clock.monotonic()
            # 1. Wait until the patience of one of the nodes is used up.
            least_patience = max(0.0, min(share.patience_seconds for share in blocking))
            has_answer = _wait_for_any(blocking, min(least_patience, full_timeout))
            # 2. If the write needs the nodes, wait for the rest of the full timeout.
            if not has_answer and not self._can_do_without(blocking):
                has_answer = _wait_for_any(blocking, full_timeout - least_patience)
            # 3. Without an answer, drop the nodes.
            if not has_answer:
                for share in blocking:
                    share.is_overdue = True
                    self._drop(share)
                return

            # 4. A node has answered, so update the patience of the nodes.
            waited_seconds = clock.monotonic() - began_at
            blocking_before = blocking
            blocking = self._take_answers_and_find_blocking(in_flight_max)
            # Patience rule 2: the nodes that still block earn time from the node that has answered.
            self._extend_patience(blocking, waited_seconds)
            # Patience rule 3: if no node blocks any more, those of this round were the last to
            # answer. A stream's only node is exempt, because it holds up no other node.
            if not blocking and len(self.shares) > 1:
                for share in blocking_before:
                    share.patience_seconds -= waited_seconds

    def _can_do_without(self, shares: Sequence[Share]) -> bool:
        """Return whether the write may go on without the nodes of these shares."""
        return bool(self._may_give_up and self._may_give_up([share.node_id for share in shares]))

    def _in_flight_max_for(self, node_id: str) -> int:
        """Return how many segments may still be in flight to a node when `send` returns.

        The result is the node's window minus one, which leaves room for the next segment.
        """
        # After a long wait, more segments in flight would only queue up, even for a far node.
        uses_far_window = not self._was_last_wait_long and not member_files.is_near(node_id)
        return (SEGMENTS_UNDER_WAY_IF_FAR if uses_far_window else SEGMENTS_UNDER_WAY) - 1

    def _take_answers_and_find_blocking(self, in_flight_max: Callable[[str], int]) -> list[Share]:
        """Process the answers that have arrived, and return the shares that block the stream."""
        for share in self.shares:
            while share.under_way and share.under_way[0].done():
                files_to_discard_on_failure = share.temporary
                share.take(share.under_way.popleft().result())
                # A node that is neither writing nor finished has failed; see `Share`.
                has_lost_all_files = not share.being_written and not share.result.holding
                if has_lost_all_files:
                    # `take` has cleared the temporary names, but `_drop` needs them for deleting.
                    share.temporary = files_to_discard_on_failure
                    self._drop(share)
        return [
            share
            for share in self.shares
            if share.under_way and len(share.under_way) > in_flight_max(share.node_id)
        ]

    @staticmethod
    def _extend_patience(shares: Iterable[Share], seconds: float) -> None:
        """Add twice the `seconds` that another node has needed to each share's patience."""
        for share in shares:
            share.patience_seconds += BEHIND_FACTOR * seconds

    def _drop(self, share: Share) -> None:
        """Take a node out of the stream, and have it delete its temporary files.

        Requests in flight are not cancelled, but their answers are ignored. If the node has not
        named its temporary files yet, or misses the request, it deletes them when they are old.
        """
        files = list((share.temporary or {}).values())
        share.being_written, share.temporary = [], {}
        share.under_way.clear()
        if files and share.node_id == self._own_node_id:
            segment_writes.discard(files)
        elif files:
            member_files.discard(share.node_id, files)


def overdue_seconds(size_bytes: int) -> float:
    """Return after how many seconds a node is overdue with a single request of `size_bytes`.

    This is the starting patience, plus rule 1. It serves for waits outside a stream.
    """
    return OVERDUE_SECONDS + size_bytes / OVERDUE_BYTES_PER_SECOND


def seconds_max_for(size_bytes: int) -> float:
    """Return the timeout for writing `size_bytes` to a node that the write cannot do without."""
    return float(settings.RS3GW_WRITE_TIMEOUT_SECONDS + size_bytes / BYTES_PER_SECOND_MIN)


def _request_for(share: Share, segment: Segment) -> SegmentWrite:
    """Return the request that has a node write its part of a segment."""
    data = {piece: segment.data[piece] for piece in share.being_written}
    # `may_lose` is how many files the node may give up because their disks are slow. The files that
    # it has lost already count against that number.
    terms = share.terms
    if lost_count := len(share.asked) - len(share.being_written):
        terms = replace(terms, may_lose=terms.may_lose - lost_count)
    return SegmentWrite(
        Segment(segment.offset, segment.size_bytes, data, segment.ending),
        share.temporary,
        terms,
        # Background work, such as a repair, gives way to clients on the node's disks.
        disk_priority.is_background.get(),
    )


def _none_in_flight(_node_id: str) -> int:
    """Return 0 for every node, which makes `_wait_while_blocked` wait for all answers."""
    return 0


def _wait_for_any(shares: Sequence[Share], seconds: float) -> bool:
    """Wait up to `seconds` for the next answer of any of these shares; return whether it came."""
    oldest = [share.under_way[0] for share in shares]
    return bool(wait(oldest, max(0.0, seconds), FIRST_COMPLETED).done)

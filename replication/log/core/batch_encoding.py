"""Encodes batches of events for the wire, and decodes them.

A batch is one byte for its format, one for the compression, a JSON header with its
length, and then the small bodies as bytes, because base64 would add a third. Sizes are checked
before they are used.
"""

import json
import struct
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import zstandard

from replication.core.events import MalformedEvent, ReplicationEvent, UnknownEventKind
from replication.core.failure_causes import Cause, reason_text
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage.core.siblings import ConcurrentWinner

# Format 1 is the same without attached bodies.
FORMAT = 2
EVENTS_MAX = 500
DECODED_BYTES_MAX = 32 * 2**20
COMPRESSIONS = ("identity", "zstd")
ZSTD_LEVEL = 1
_encode_json = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode
_LENGTH = struct.Struct(">I")
# JSON from outside may also be nested too deeply, or hold Infinity instead of a whole number.
_DECODE_ERRORS = (
    struct.error,
    ValueError,
    LookupError,
    TypeError,
    AttributeError,
    OverflowError,
    RecursionError,
)


class MalformedBatch(ValueError):
    """The bytes are not a batch that this node can read; the message says why."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Batch:
    """Events of one sender, with what a receiver needs to apply them.

    Attributes:
        events: At most `EVENTS_MAX`, in the order of the sender's log.
        inline_bodies: Small bodies by SHA-256.
        attached_bodies: Larger ones, which become files.
        through: From another region: the number up to which its node has sent all its changes. In
            pages of a copy: where the next page begins.
        bucket_records: How to create each bucket, by incarnation.
        unknown: Actor, sequence number and reason of each event that this node cannot read.
        asks_to_defer: The sender would like to collect its next events for a moment.
        are_placed: The large bodies are stored in the region, so no event waits for one.
        renews_promise: The sender would like a new promise with the answer.
    """

    sender_node: str
    sender_region: str
    cluster_id: str
    events: tuple[ReplicationEvent, ...] = ()
    inline_bodies: Mapping[str, bytes] = field(default_factory=dict)
    attached_bodies: Mapping[str, bytes] = field(default_factory=dict)
    through: Mapping[int, int] = field(default_factory=dict)
    bucket_records: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    unknown: tuple[tuple[int, int, str], ...] = ()
    asks_to_defer: bool = False
    are_placed: bool = False
    renews_promise: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ItemResult:
    """The result of one event at its receiver.

    Attributes:
        code: `applied`, `duplicate`, `superseded`, `parked` and others.
        reason: A readable explanation.
        newer: What readers see there instead, if the event's writer had not seen it.
        ahead_ms: If it is parked for its time: how far that is ahead of the receiver's clock.
        position: The receiver's writer id and the length of its log. Only the last result of an
            answer to another region has it.
    """

    actor: int
    seq: int
    code: str
    reason: str = ""
    newer: ConcurrentWinner | None = None
    ahead_ms: int | None = None
    position: tuple[int, int] | None = None


def encode_batch(batch: Batch, *, compression: str = "identity") -> bytes:
    """Encode a batch with one of `COMPRESSIONS`."""
    assert len(batch.events) <= EVENTS_MAX
    header: dict[str, object] = {
        "node": batch.sender_node,
        "region": batch.sender_region,
        "cluster": batch.cluster_id,
        "events": [event.to_wire() for event in batch.events],
        "bodies": [[name, len(data)] for name, data in batch.inline_bodies.items()],
        "through": dict(batch.through),
        "buckets": dict(batch.bucket_records),
    }
    if batch.attached_bodies:
        header["files"] = [[name, len(data)] for name, data in batch.attached_bodies.items()]
    if batch.asks_to_defer:
        header["defer"] = True
    if batch.are_placed:
        header["placed"] = True
    if batch.renews_promise:
        header["renew"] = True
    text = _encode_json(header).encode()
    bodies = [*batch.inline_bodies.values(), *batch.attached_bodies.values()]
    parts = [_LENGTH.pack(len(text)), text, *bodies]
    if compression == "zstd":
        parts = [zstandard.ZstdCompressor(level=ZSTD_LEVEL).compress(b"".join(parts))]
    return b"".join([bytes([FORMAT, COMPRESSIONS.index(compression)]), *parts])


def decode_batch(data: bytes) -> Batch:
    """Decode a batch; raise `MalformedBatch` if it is of another format, too large or damaged."""
    is_known = len(data) >= 2 and 1 <= data[0] <= FORMAT
    if not is_known or data[1] >= len(COMPRESSIONS):
        raise MalformedBatch("the batch has an unknown format")
    content = _decompress(data[2:]) if COMPRESSIONS[data[1]] == "zstd" else memoryview(data)[2:]
    try:
        (length,) = _LENGTH.unpack_from(content)
        header = json.loads(bytes(content[_LENGTH.size : _LENGTH.size + length]))
        return _parse_batch(header, content[_LENGTH.size + length :])
    except _DECODE_ERRORS as error:
        raise MalformedBatch(f"the batch is broken: {error}") from None


def _decompress(content: bytes) -> bytes:
    try:
        reader = zstandard.ZstdDecompressor().stream_reader(content)
        plain = reader.read(DECODED_BYTES_MAX + 1)
    except zstandard.ZstdError as error:
        raise MalformedBatch(f"the batch cannot be decompressed: {error}") from None
    if len(plain) > DECODED_BYTES_MAX:
        raise MalformedBatch(f"the batch exceeds {DECODED_BYTES_MAX} bytes")
    return plain


def _parse_batch(header: Mapping[str, Any], tail: bytes | memoryview) -> Batch:
    wires = header["events"]
    if len(wires) > EVENTS_MAX:
        raise MalformedBatch(f"the batch has more than {EVENTS_MAX} events")
    events: list[ReplicationEvent] = []
    unknown: list[tuple[int, int, str]] = []
    for wire in wires:
        try:
            events.append(ReplicationEvent.from_wire(wire))
        except UnknownEventKind as error:
            unknown.append(
                (int(wire["actor"]), int(wire["seq"]), reason_text(Cause.NEEDS_UPGRADE, error))
            )
        except MalformedEvent as error:
            unknown.append(
                (int(wire["actor"]), int(wire["seq"]), reason_text(Cause.MALFORMED, error))
            )
    files = header.get("files", [])
    bodies = _split_bodies(header["bodies"] + files, tail)
    attached = {name: bodies.pop(name) for name, _ in files}
    return Batch(
        sender_node=str(header["node"]),
        sender_region=str(header["region"]),
        cluster_id=str(header["cluster"]),
        events=tuple(events),
        inline_bodies=bodies,
        attached_bodies=attached,
        through={int(actor): int(seq) for actor, seq in header["through"].items()},
        bucket_records=dict(header["buckets"]),
        unknown=tuple(unknown),
        asks_to_defer=header.get("defer") is True,
        are_placed=header.get("placed") is True,
        renews_promise=header.get("renew") is True,
    )


def _split_bodies(lengths: Sequence[tuple[str, int]], tail: bytes | memoryview) -> dict[str, bytes]:
    bodies: dict[str, bytes] = {}
    start = 0
    for name, length in lengths:
        if length < 0 or start + length > len(tail):
            raise MalformedBatch("a body is shorter than the batch says")
        bodies[str(name)] = bytes(tail[start : start + length])
        start += length
    if start != len(tail):
        raise MalformedBatch("the batch has extra bytes after the last body")
    return bodies


def encode_results(results: Sequence[ItemResult]) -> bytes:
    rows = []
    for result in results:
        row: list[object] = [result.actor, result.seq, result.code, result.reason]
        if (newer := result.newer) is not None:
            row += [newer.hlc, newer.context.to_json(), newer.seen.to_json()]
        if result.ahead_ms is not None:
            row += [*[None] * (7 - len(row)), result.ahead_ms]
        if result.position is not None:
            row += [*[None] * (8 - len(row)), result.position]
        rows.append(row)
    return json.dumps(rows, separators=(",", ":")).encode()


def decode_results(data: bytes) -> list[ItemResult]:
    """Decode the results of a batch; raise `MalformedBatch` for anything else."""
    try:
        return [
            ItemResult(
                actor=int(actor),
                seq=int(seq),
                code=str(code),
                reason=str(reason),
                newer=_parse_concurrent_winner(more) if more else None,
                ahead_ms=int(more[3]) if len(more) > 3 and more[3] is not None else None,
                position=(int(more[4][0]), int(more[4][1])) if len(more) > 4 and more[4] else None,
            )
            for actor, seq, code, reason, *more in json.loads(data)
        ]
    except _DECODE_ERRORS as error:
        raise MalformedBatch(f"the results are malformed: {error}") from None


def _parse_concurrent_winner(more: Sequence[Any]) -> ConcurrentWinner | None:
    # A later release may add values behind these and write null for missing ones.
    if more[0] is None:
        return None
    return ConcurrentWinner(int(more[0]), *map(VectorClock.from_json, more[1:3]))


def format_dot_ranges(dots: Iterable[tuple[int, int]]) -> list[str]:
    """Return a short name for these dots: consecutive ones are joined, as in `512.1-100`."""
    runs: list[list[int]] = []
    for actor, seq in dots:
        if runs and runs[-1][0] == actor and runs[-1][2] + 1 == seq:
            runs[-1][2] = seq
        else:
            runs.append([actor, seq, seq])
    return [
        f"{actor}.{first}" + (f"-{last}" if last > first else "") for actor, first, last in runs
    ]

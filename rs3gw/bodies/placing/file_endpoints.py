"""Defines the requests with which a node has another node store files of a body.

A body is the stored bytes of an object. Its files are whole copies (`k` = 1), or pieces of an
erasure code; a `Piece` names one file. Files are written in *segments* of about 2 MiB into
temporary files. The last segment has an `Ending` with the body's hash, and makes the receiver move
the files into place.

This module has the three endpoints, and the wire format of `WRITE_FILES`. `member_files` is the
client of these endpoints, and `own_files` serves them.

A request to `WRITE_FILES` is a series of segments. Each consists of the length of its head in four
bytes, the head in JSON, and then the data bytes of each file. The head has one checksum in `sums`
for each file whose bytes are sent, and each file gets `size` bytes. The fields of the head from
`name` to `may_lose` carry the `Terms`, which `segment_writes` explains.
"""

import json
import struct
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypedDict

from cluster.rpc import Endpoint, json_of
from cluster.rpc.body_formats import ACKNOWLEDGED, Format
from rs3gw.bodies.core.holdings import Report
from rs3gw.storage.core import block_sums, pieces
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.core.file_segments import Ending, Segment
from rs3gw.storage.core.pieces import Block, Piece
from rs3gw.storage.disks import abandoned_files
from rs3gw.storage.disks.segment_writes import Purpose, TemporaryFile, Terms

# How many segments, each of a different body, one request may carry.
WRITES_MAX = 64
# The four bytes before each segment that give the length of its JSON head.
_HEAD_LENGTH = struct.Struct("<I")


@dataclass(frozen=True, slots=True)
class SegmentWrite:
    """The order to write one segment to the files that one node keeps of a body.

    Attributes:
        files: The temporary files to write to. None for the first segment, which creates them.
        terms: How the node is to choose its disks: for example, which disks to avoid, and how much
            of each disk must stay free.
        is_background: Whether the write gives way to the disk accesses of clients.
    """

    segment: Segment
    files: Mapping[Piece, TemporaryFile] | None
    terms: Terms
    is_background: bool = False

    @property
    def sent_pieces(self) -> list[Piece]:
        """The files whose bytes are sent. Whole copies have equal bytes, so only one is sent."""
        files = sorted(self.segment.data)
        return files[:1] if files[0].k == 1 else files

    @property
    def sent_bytes(self) -> int:
        """The number of data bytes that this write adds to a request."""
        return self.segment.size_bytes * len(self.sent_pieces)


class WriteAnswer(TypedDict):
    """A node's answer to one segment.

    Attributes:
        files: The temporary files that have taken the segment: by piece, the disk and the name.
        full_disks: How many disks had no room.
        holding: After the last segment, all files that the node has of the body.
    """

    files: dict[str, tuple[str, str]]
    full_disks: int
    holding: Report


def _encode(writes: Sequence[SegmentWrite]) -> bytes:
    """Encode the segments of one request, one after the other."""
    return b"".join([part for write in writes for part in _encode_one(write)])


def _encode_one(write: SegmentWrite) -> list[Block]:
    """Encode one segment: the length of its JSON head, the head, and the bytes of each file."""
    segment, terms, ending = write.segment, write.terms, write.segment.ending
    sent = write.sent_pieces
    head = {
        "pieces": list(map(str, sorted(segment.data))),
        "offset": segment.offset,
        "size": segment.size_bytes,
        "sums": [_sum_of(segment.data[piece]) for piece in sent],
        "files": {str(piece): file for piece, file in write.files.items()} if write.files else None,
        "name": terms.name,
        "file_size": terms.file_bytes,
        "purpose": terms.purpose.value,
        "apart_from": list(map(str, terms.apart_from)),
        "kept_share": terms.kept_share,
        "may_lose": terms.may_lose,
        "background": write.is_background,
        "end": _encode_ending(ending) if ending else None,
    }
    text = json.dumps(head).encode()
    parts = (part for piece in sent for part in segment.data[piece])
    return [_HEAD_LENGTH.pack(len(text)), text, *parts]


def _encode_ending(ending: Ending) -> dict[str, object]:
    """Return the JSON form of the ending that comes with a body's last segment."""
    return {
        "sha256": ending.sha256,
        "headers": {str(piece): header.hex() for piece, header in ending.headers.items()},
        "sums": ending.sums.pack().hex() if ending.sums else "",
    }


def _sum_of(parts: Any) -> int:
    """Return the CRC-64 of some blocks of bytes, taken together."""
    total = 0
    for part in parts:
        total = block_sums.crc(part, total)
    return total


def _decode(request: bytes) -> Sequence[SegmentWrite]:
    """Decode the segments of a request; raise `ValueError` if it is malformed or damaged."""
    writes, rest = list[SegmentWrite](), memoryview(request)
    # An empty request enters the loop too, and fails there because it has no JSON head.
    while rest or not writes:
        if len(writes) == WRITES_MAX:
            raise ValueError(f"a request has at most {WRITES_MAX} segments")
        start = _HEAD_LENGTH.size + int.from_bytes(rest[: _HEAD_LENGTH.size], "little")
        head = json.loads(bytes(rest[_HEAD_LENGTH.size : start]))
        end = start + int(head["size"]) * len(head["sums"])
        writes.append(_decode_one(head, rest[start:end]))
        rest = rest[end:]
    return writes


def _decode_one(head: Mapping[str, Any], rest: memoryview) -> SegmentWrite:
    """Decode one segment from its JSON head and its data bytes, and verify its checksums."""
    offset, size_bytes, files = int(head["offset"]), int(head["size"]), head["files"]
    parts: list[Block] = [rest[n * size_bytes :][:size_bytes] for n in range(len(head["sums"]))]
    is_complete = offset >= 0 and len(rest) == size_bytes * len(parts)
    if not is_complete or list(map(block_sums.crc, parts)) != head["sums"]:
        raise ValueError("the bytes do not match their checksums")
    names = list(map(_parse_piece, head["pieces"]))
    if names[0].k == 1:
        # The bytes of whole copies were sent only once, and are written to each copy.
        parts *= len(names)
    terms = Terms(
        name=str(head["name"]),
        file_bytes=int(head["file_size"]),
        purpose=Purpose(head["purpose"]),
        apart_from=tuple(map(_parse_piece, head["apart_from"])),
        kept_share=float(head["kept_share"]),
        may_lose=int(head["may_lose"]),
    )
    ending = _decode_ending(head["end"], offset + size_bytes) if head["end"] else None
    data = {piece: [part] for piece, part in zip(names, parts, strict=True)}
    # Only the segments after the first name temporary files.
    temporary_files = files
    if files:
        temporary_files = {piece: parse_file(files[str(piece)]) for piece in names}
    segment = Segment(offset, size_bytes, data, ending)
    return SegmentWrite(segment, temporary_files, terms, head["background"])


def _decode_ending(fields: Mapping[str, Any], file_bytes: int) -> Ending:
    """Decode the ending of a body whose files have `file_bytes` bytes each."""
    if not is_hash(fields["sha256"]):
        raise ValueError("a body is named by 64 hexadecimal digits")
    headers = {_parse_piece(name): bytes.fromhex(text) for name, text in fields["headers"].items()}
    sums = block_sums.unpack(bytes.fromhex(fields["sums"]), file_bytes)
    return Ending(fields["sha256"], headers, sums)


def _parse_piece(text: str) -> Piece:
    """Parse a piece's `k` and number, such as "4.2"; raise `ValueError` if no code has it."""
    piece = Piece.parse(text)
    # A piece is valid if it gives a valid file name. Any hash will do for that test.
    if not pieces.is_file_name(piece.file_name("0" * pieces.HASH_CHARS)):
        raise ValueError("no code has such a piece")
    return piece


def parse_file(fields: tuple[str, str]) -> TemporaryFile:
    """Parse a temporary file's disk and name; raise `ValueError` for any other kind of name.

    The name comes from another node and becomes part of a path, so it must be checked.
    """
    disk, name = fields
    if not abandoned_files.is_new_name(name):
        raise ValueError("no temporary file has such a name")
    return TemporaryFile(str(disk), name)


#: Writes the next segment of this node's files of a body, each on another disk: a JSON head with
#: its length, and then the bytes of each file. The head has their CRC-64. The first segment creates
#: temporary `files`, which the later ones name. That with an `end` syncs, names and records them.
#: Up to 64 segments of different bodies may follow each other, and each gets an answer.
WRITE_FILES = Endpoint(
    "POST",
    "/_cluster/files/write",
    request=Format(_encode, _decode, "application/octet-stream"),
    answer=json_of(list[WriteAnswer]),
    timeout_seconds=40.0,
    is_frequent=True,
)
#: Deletes temporary files of `files/write`, each given by its disk and its name.
DISCARD_FILES = Endpoint(
    "POST",
    "/_cluster/files/discard",
    request=json_of(list[tuple[str, str]]),
    answer=ACKNOWLEDGED,
)
#: Answers the files that this node has of up to 200 bodies, as in `blobs/table`, and keeps them for
#: a new object. Those that may be damaged, or are about to be dropped, are left out.
KEEP_FILES = Endpoint(
    "POST",
    "/_cluster/files/keep",
    request=json_of(list[str]),
    answer=json_of(dict[str, Report]),
    timeout_seconds=10.0,
    is_frequent=True,
)
# How many bodies one request to `KEEP_FILES` may name.
KEPT_BODIES_MAX = 200

"""The requests with which a node has another store its files of a body."""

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

WRITES_MAX = 64
_HEAD_LENGTH = struct.Struct("<I")


@dataclass(frozen=True, slots=True)
class SegmentWrite:
    """One segment for the files of one node. `files` is None for the first, which creates them."""

    segment: Segment
    files: Mapping[Piece, TemporaryFile] | None
    terms: Terms
    is_background: bool = False

    @property
    def sent_pieces(self) -> list[Piece]:
        """The files whose bytes are sent. Whole copies share their bytes, so only one is sent."""
        files = sorted(self.segment.data)
        return files[:1] if files[0].k == 1 else files

    @property
    def sent_bytes(self) -> int:
        return self.segment.size_bytes * len(self.sent_pieces)


class WriteAnswer(TypedDict):
    """The `files` that have taken a segment. After the last, `holding` has all of the body's."""

    files: dict[str, tuple[str, str]]
    full_disks: int
    holding: Report


def _encode(writes: Sequence[SegmentWrite]) -> bytes:
    return b"".join([part for write in writes for part in _encode_one(write)])


def _encode_one(write: SegmentWrite) -> list[Block]:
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
        "end": ending and _encode_ending(ending),
    }
    text = json.dumps(head).encode()
    parts = (part for piece in sent for part in segment.data[piece])
    return [_HEAD_LENGTH.pack(len(text)), text, *parts]


def _encode_ending(ending: Ending) -> dict[str, object]:
    return {
        "sha256": ending.sha256,
        "headers": {str(piece): header.hex() for piece, header in ending.headers.items()},
        "sums": ending.sums.pack().hex() if ending.sums else "",
    }


def _sum_of(parts: Any) -> int:
    total = 0
    for part in parts:
        total = block_sums.crc(part, total)
    return total


def _decode(request: bytes) -> Sequence[SegmentWrite]:
    """Raises `ValueError` also if the bytes do not have their sums."""
    writes, rest = list[SegmentWrite](), memoryview(request)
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
    offset, size_bytes, files = int(head["offset"]), int(head["size"]), head["files"]
    parts: list[Block] = [rest[n * size_bytes :][:size_bytes] for n in range(len(head["sums"]))]
    is_whole = offset >= 0 and len(rest) == size_bytes * len(parts)
    if not is_whole or list(map(block_sums.crc, parts)) != head["sums"]:
        raise ValueError("the bytes do not match their checksums")
    names = list(map(_parse_piece, head["pieces"]))
    parts *= len(names) if names[0].k == 1 else 1
    terms = Terms(
        name=str(head["name"]),
        file_bytes=int(head["file_size"]),
        purpose=Purpose(head["purpose"]),
        apart_from=tuple(map(_parse_piece, head["apart_from"])),
        kept_share=float(head["kept_share"]),
        may_lose=int(head["may_lose"]),
    )
    ending = head["end"] and _decode_ending(head["end"], offset + size_bytes)
    data = {piece: [part] for piece, part in zip(names, parts, strict=True)}
    begun = files and {piece: parse_file(files[str(piece)]) for piece in names}
    return SegmentWrite(Segment(offset, size_bytes, data, ending), begun, terms, head["background"])


def _decode_ending(fields: Mapping[str, Any], file_bytes: int) -> Ending:
    if not is_hash(fields["sha256"]):
        raise ValueError("a body is named by 64 hexadecimal digits")
    headers = {_parse_piece(name): bytes.fromhex(text) for name, text in fields["headers"].items()}
    sums = block_sums.unpack(bytes.fromhex(fields["sums"]), file_bytes)
    return Ending(fields["sha256"], headers, sums)


def _parse_piece(text: str) -> Piece:
    piece = Piece.parse(text)
    if not pieces.is_file_name(piece.file_name("0" * pieces.HASH_CHARS)):
        raise ValueError("no code has such a piece")
    return piece


def parse_file(fields: tuple[str, str]) -> TemporaryFile:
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
KEPT_BODIES_MAX = 200

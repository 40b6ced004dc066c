"""Defines the requests with which one node stores the files of an object on another node.

The bytes of an object (its *body*) are stored as several files: whole copies, or the pieces of an
erasure code. A `Piece` identifies one file of either kind. Its `k` is the number of files that are
needed to restore the body, so whole copies have `k` = 1.

The sender (`member_files`) passes a body to the receiver (`own_files`) through `WRITE_FILES`, in
*segments* of about 2 MiB. A segment has the next bytes for each of the receiver's files:

1. With the first segment, the receiver creates the temporary files, each on a different disk, and
   answers with their names.
2. Each later segment names those files, and the receiver appends its bytes to them.
3. The last segment also has an `Ending` with the body's hash. The receiver syncs the files, names
   them after the hash, and records them in its database.

A small body has only one segment, which is both the first and the last. A sender that gives up
midway calls `DISCARD_FILES` to delete the temporary files.

`KEEP_FILES` serves deduplication. It takes the hashes of bodies, and answers which files of them
the receiver has already. The receiver restarts the grace period that protects those files from
garbage collection, so that a new object with the same bytes can use them.

Most of this module encodes and decodes the request to `WRITE_FILES`. One request has one or more
segments, each of a different body and laid out like so:

    length of the head (4 bytes) | head (JSON, see `_encode_segment`) | bytes of each file in turn

Whole copies have equal bytes, which are sent only once.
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
        terms: The options for storing the files: for example, which disks to avoid, and how much of
            each disk must stay free.
        is_background: Whether the write gives way to the disk accesses of clients.
    """

    segment: Segment
    files: Mapping[Piece, TemporaryFile] | None
    terms: Terms
    is_background: bool = False

    @property
    def sent_pieces(self) -> list[Piece]:
        """The files whose bytes are sent. Whole copies have equal bytes, so only one is sent."""
        all_pieces = sorted(self.segment.data)
        return all_pieces[:1] if _are_whole_copies(all_pieces) else all_pieces

    @property
    def sent_bytes(self) -> int:
        """The number of data bytes that this write adds to a request."""
        return self.segment.size_bytes * len(self.sent_pieces)


class WriteAnswer(TypedDict):
    """A node's answer to one segment.

    The answer carries no error. A file that could not be written is only missing from `files`, or
    from `holding` after the last segment.

    Attributes:
        files: The temporary files to which the segment was written. The key is a `Piece` as text,
            and the value is the file's disk and name. The sender passes them back with the next
            segment. Empty after the last segment, when the files have been moved into place.
        full_disks: How many disks had no room.
        holding: After the last segment, all usable files that the node has of the body, including
            those that it had before. `holdings.from_report` parses this compact form.
    """

    files: dict[str, tuple[str, str]]
    full_disks: int
    holding: Report


def _are_whole_copies(segment_pieces: Sequence[Piece]) -> bool:
    """Return whether a segment's files, which all have the same `k`, are whole copies."""
    return segment_pieces[0].k == 1


def _encode(writes: Sequence[SegmentWrite]) -> bytes:
    """Encode the segments of one request, one after the other."""
    return b"".join([part for write in writes for part in _encode_segment(write)])


def _encode_segment(write: SegmentWrite) -> list[Block]:
    """Encode one segment: the length of its JSON head, the head, and the bytes of each file."""
    segment, terms, ending = write.segment, write.terms, write.segment.ending
    sent_pieces = write.sent_pieces
    head = {
        "pieces": list(map(str, sorted(segment.data))),
        # Each file gets `size` bytes at `offset`. `sums` has one CRC-64 for each file that is sent.
        "offset": segment.offset,
        "size": segment.size_bytes,
        "sums": [_crc_of(segment.data[piece]) for piece in sent_pieces],
        "files": {str(piece): file for piece, file in write.files.items()} if write.files else None,
        # Seeds the choice of disks: the body's hash, or a substitute while that is not known.
        "name": terms.name,
        # The final size of each file; 0 if it is not known.
        "file_size": terms.file_bytes,
        # Whether the files are for a client's write, for a repair, or only buffer an upload.
        "purpose": terms.purpose.value,
        # Files of this body that the receiver has already. Their disks must get no new file.
        "apart_from": list(map(str, terms.apart_from)),
        # The fraction of each disk that must stay free for the writes of clients.
        "kept_share": terms.kept_share,
        # How many of the files may be given up because their disks are slow.
        "may_lose": terms.may_lose,
        "background": write.is_background,
        "end": _encode_ending(ending) if ending else None,
    }
    head_json = json.dumps(head).encode()
    blocks = (block for piece in sent_pieces for block in segment.data[piece])
    return [_HEAD_LENGTH.pack(len(head_json)), head_json, *blocks]


def _encode_ending(ending: Ending) -> dict[str, object]:
    """Return the JSON form of the ending that comes with a body's last segment."""
    return {
        "sha256": ending.sha256,
        # Only for erasure-coded pieces: new headers that overwrite the start of the files. A header
        # depends on the body's hash and size, which may not have been known at the first segment.
        "headers": {str(piece): header.hex() for piece, header in ending.headers.items()},
        # Only for whole copies: the checksums to store for the whole file. Pieces contain theirs.
        "sums": ending.sums.pack().hex() if ending.sums else "",
    }


def _crc_of(blocks: Any) -> int:
    """Return the CRC-64 of a sequence of byte buffers (`Block`), as if they were joined."""
    running_crc = 0
    for block in blocks:
        running_crc = block_sums.crc(block, running_crc)
    return running_crc


def _decode(request: bytes) -> Sequence[SegmentWrite]:
    """Decode the segments of a request; raise `ValueError` if it is malformed or damaged.

    One bad segment fails the whole request, before any of its segments is written.
    """
    writes: list[SegmentWrite] = []
    rest = memoryview(request)
    # An empty request enters the loop too, and fails there because it has no JSON head.
    while rest or not writes:
        if len(writes) == WRITES_MAX:
            raise ValueError(f"a request has at most {WRITES_MAX} segments")
        head_length = int.from_bytes(rest[: _HEAD_LENGTH.size], "little")
        data_start = _HEAD_LENGTH.size + head_length
        head = json.loads(bytes(rest[_HEAD_LENGTH.size : data_start]))
        # `sums` has one entry for each file whose bytes were sent, so its length counts them.
        data_end = data_start + int(head["size"]) * len(head["sums"])
        writes.append(_decode_segment(head, rest[data_start:data_end]))
        rest = rest[data_end:]
    return writes


def _decode_segment(head: Mapping[str, Any], payload: memoryview) -> SegmentWrite:
    """Decode one segment from its JSON head and its data bytes, and verify its checksums."""
    offset, size_bytes, files_json = int(head["offset"]), int(head["size"]), head["files"]
    sent_count = len(head["sums"])
    # One block for each file whose bytes were sent.
    blocks: list[Block] = [payload[n * size_bytes :][:size_bytes] for n in range(sent_count)]
    is_well_formed = offset >= 0 and len(payload) == size_bytes * sent_count
    is_intact = is_well_formed and list(map(block_sums.crc, blocks)) == head["sums"]
    if not is_intact:
        raise ValueError("the bytes do not match their checksums")
    segment_pieces = list(map(_parse_piece, head["pieces"]))
    if _are_whole_copies(segment_pieces):
        # The bytes of whole copies were sent only once, and are written to each copy.
        blocks *= len(segment_pieces)
    terms = Terms(
        name=str(head["name"]),
        file_bytes=int(head["file_size"]),
        purpose=Purpose(head["purpose"]),
        apart_from=tuple(map(_parse_piece, head["apart_from"])),
        kept_share=float(head["kept_share"]),
        may_lose=int(head["may_lose"]),
    )
    ending = _decode_ending(head["end"], offset + size_bytes) if head["end"] else None
    data = {piece: [block] for piece, block in zip(segment_pieces, blocks, strict=True)}
    # For a body's first segment `files_json` is None, because no temporary files exist yet.
    temporary_files = files_json
    if files_json:
        temporary_files = {piece: parse_file(files_json[str(piece)]) for piece in segment_pieces}
    segment = Segment(offset, size_bytes, data, ending)
    return SegmentWrite(segment, temporary_files, terms, is_background=head["background"])


def _decode_ending(fields: Mapping[str, Any], file_bytes: int) -> Ending:
    """Decode the ending of a body whose files have `file_bytes` bytes each."""
    if not is_hash(fields["sha256"]):
        raise ValueError("a body is named by 64 hexadecimal digits")
    headers = {_parse_piece(name): bytes.fromhex(text) for name, text in fields["headers"].items()}
    sums = block_sums.unpack(bytes.fromhex(fields["sums"]), file_bytes)
    return Ending(fields["sha256"], headers, sums)


def _parse_piece(text: str) -> Piece:
    """Parse a piece's `k` and number, such as "4.2"; raise `ValueError` if they are invalid."""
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


# The `#:` comments below are the source text of docs/internals/wire-protocol.md.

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

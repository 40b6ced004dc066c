"""The files that a body becomes in one pass, and the header that ties a piece to its name."""

import hashlib
import random

import pytest

from rs3gw.storage.core import erasure_code, pieces
from rs3gw.storage.core.block_sums import crc
from rs3gw.storage.core.file_segments import SEGMENT_BYTES, Cutter, Gatherer
from rs3gw.storage.core.pieces import BLOCK_BYTES, HEADER, WHOLE, Piece, Stripes

BODY = random.Random(0).randbytes(5 * BLOCK_BYTES + 3)
HASH, LAYOUT = hashlib.sha256(BODY).hexdigest(), Stripes(2, len(BODY))
CODED = [Piece(2, number) for number in range(4)]
each_beginning = pytest.mark.parametrize(
    ("name", "expected_bytes"), [(HASH, len(BODY)), (HASH, 0), ("no hash", len(BODY)), ("x", 0)]
)


def files_of(wanted, name=HASH, expected_bytes=None, chunk_bytes=300_001):
    cutter = Cutter(wanted, name, len(BODY) if expected_bytes is None else expected_bytes)
    starts, files = range(0, len(BODY), chunk_bytes), dict.fromkeys(wanted, b"")
    segments = [cutter.cut([BODY[start : start + chunk_bytes]]) for start in starts]
    for segment in [*segments, last := cutter.cut([], HASH)]:
        for piece, parts in segment.data.items():
            assert segment.offset == len(files[piece])
            files[piece] += b"".join(parts)
    return files | {p: one + files[p][len(one) :] for p, one in last.ending.headers.items()}


def blocks_in(file, name):
    header, rest = file[: HEADER.size], file[HEADER.size :]
    size_bytes = pieces.body_size(name, header, len(file))
    seed = pieces.seed_in(header, name, size_bytes)
    return pieces.split_blocks(name, size_bytes, LAYOUT.all, rest, seed)


def stripe_of(number):
    return BODY[2 * number * BLOCK_BYTES :][: 2 * BLOCK_BYTES]


def test_copies_are_the_body():
    assert list(files_of([WHOLE, Piece(1, 1)]).values()) == [BODY, BODY]


@each_beginning
def test_parity_gives_the_body_whatever_was_known_at_first(name, expected_bytes):
    files = files_of(CODED, name, expected_bytes)
    blocks = {piece.number: blocks_in(files[piece], piece.file_name(HASH)) for piece in CODED[2:]}
    for stripe in LAYOUT.all:
        some = {number: bytes(own[stripe]) for number, own in blocks.items()}
        assert erasure_code.decode(2, some, len(stripe_of(stripe))) == stripe_of(stripe)


@pytest.mark.parametrize("chunk_bytes", [1000, 2 * BLOCK_BYTES, len(BODY)])
def test_piece_of_a_known_body_is_that_of_release_0_4_0(chunk_bytes):
    name, old = f"{HASH}.2.3", b"rs3gwp1\n" + len(BODY).to_bytes(8, "little")
    blocks = [erasure_code.encode(2, stripe_of(stripe), [3])[3] for stripe in LAYOUT.all]
    for stripe, block in enumerate(blocks):
        place = crc(f"{name} {len(BODY)} {stripe}\n".encode())
        old += bytes(block) + crc(block, place).to_bytes(8, "little")

    assert blocks_in(old, name) == blocks
    assert files_of(CODED, chunk_bytes=chunk_bytes)[CODED[3]] == old


@each_beginning
@pytest.mark.parametrize("wrong_name", [f"{HASH}.2.1", f"{'cd' * 32}.2.0"])
def test_piece_under_another_name_is_damage(name, expected_bytes, wrong_name):
    with pytest.raises(pieces.PieceDamaged):
        blocks_in(files_of(CODED, name, expected_bytes)[CODED[0]], wrong_name)


@each_beginning
@pytest.mark.parametrize("position", range(0, HEADER.size, 4))
def test_changed_header_is_damage(name, expected_bytes, position):
    file = bytearray(files_of(CODED, name, expected_bytes)[CODED[0]])
    file[position] ^= 1
    with pytest.raises(pieces.PieceDamaged):
        blocks_in(bytes(file), CODED[0].file_name(HASH))


@pytest.mark.parametrize("bytes_max", [0, SEGMENT_BYTES])
def test_no_more_than_a_segment_is_gathered(bytes_max):
    gatherer, chunks, segments = Gatherer(bytes_max), [BODY, b"", BODY * 4, b"x", BODY], []
    for chunk in chunks:
        segments += map(b"".join, gatherer.add(chunk))
        assert sum(map(len, gatherer.rest)) <= bytes_max
    assert max(map(len, segments)) <= SEGMENT_BYTES
    assert b"".join([*segments, *gatherer.rest]) == b"".join(chunks)

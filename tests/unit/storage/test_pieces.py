import random
from functools import reduce
from itertools import combinations
from operator import xor

import pytest
from pyeclib.ec_iface import ECDriver

from rs3gw.storage.core import erasure_code, pieces
from rs3gw.storage.core.disk_choice import always_needed, order_for_writing
from rs3gw.storage.core.disk_states import Disk, DiskState, DiskUse
from rs3gw.storage.core.file_segments import StripeBuffer
from rs3gw.storage.core.pieces import BLOCK_BYTES, PARITY_MAX, Stripes

HASH = "ab" * 32
each_k = pytest.mark.parametrize("k", [2, 3, 4])


@each_k
@pytest.mark.parametrize("size_bytes", [1, 5, 1001])
def test_any_k_blocks_give_the_stripe(k, size_bytes):
    stripe = random.Random(k).randbytes(size_bytes)
    blocks = {n: erasure_code.encode(k, stripe, [n])[n] for n in range(k + PARITY_MAX)}
    for some in combinations(blocks.items(), k):
        assert erasure_code.decode(k, dict(some), size_bytes) == stripe


@each_k
def test_parity_is_what_the_manual_says(k):
    powers = [1]
    while len(powers) < 255:
        powers.append(powers[-1] << 1 ^ 0x11D * (powers[-1] >> 7))
    stripe = bytes(range(200, 200 + k))
    for n, block in erasure_code.encode(k, stripe, range(k, k + PARITY_MAX)).items():
        terms = (powers[powers.index(byte) - powers.index(n ^ j)] for j, byte in enumerate(stripe))
        assert list(block) == [reduce(xor, terms)]


@pytest.mark.parametrize(
    ("method", "spoil"),
    [("encode", lambda pieces: [one[:-1] + b"x" for one in pieces]), ("decode", bytes.upper)],
)
def test_library_that_computes_other_bytes_is_not_used(monkeypatch, method, spoil):
    right = getattr(ECDriver, method)
    erasure_code.self_test.cache_clear()
    monkeypatch.setattr(ECDriver, method, lambda *arguments: spoil(right(*arguments)))
    with pytest.raises(erasure_code.CodeBroken, match="Install pyeclib"):
        erasure_code.encode(2, b"stripe", [2])


@each_k
def test_slices_of_data_blocks_give_any_range(k):
    rng = random.Random(k)
    body = rng.randbytes(2 * k * BLOCK_BYTES + 5)
    chunks = (body[n : n + 300_001] for n in range(0, len(body), 300_001))
    blocks = [
        erasure_code.encode(k, stripe, range(k))
        for stripe in StripeBuffer(k).take(chunks, is_last=True)
    ]
    layout, edges = Stripes(k, len(body)), [0, 1, BLOCK_BYTES, k * BLOCK_BYTES + 1]
    for start, end in combinations([*edges, len(body) - 3, len(body)], 2):
        stripes = layout.covering(start, end - start)
        parts = (
            blocks[s][n][part] for s in stripes for n, part in layout.slices(s, start, end).items()
        )
        assert b"".join(parts) == body[start:end]


@pytest.mark.parametrize(
    ("name", "stripe"), [(f"{HASH}.2.1", 0), (f"{'cd' * 32}.2.0", 0), (f"{HASH}.2.0", 1)]
)
def test_block_of_another_piece_or_position_is_damage(name, stripe):
    block, body_bytes = bytes(BLOCK_BYTES), 4 * BLOCK_BYTES
    data = block + pieces.block_sum(pieces.seed_of(f"{HASH}.2.0", body_bytes), 0, block)
    assert pieces.split_blocks(f"{HASH}.2.0", body_bytes, range(1), data) == [block]
    with pytest.raises(pieces.PieceDamaged):
        pieces.split_blocks(name, body_bytes, range(stripe, stripe + 1), data)


@pytest.mark.parametrize("end", [".1.0", ".0.1", ".2.01", ".5.0", ".2.0/..", ".2", "\n"])
def test_other_names_are_no_pieces(end):
    assert not pieces.is_file_name(HASH + end)


@pytest.mark.parametrize("sizes", [(400, 400, 400, 200, 200), (400, 300, 300, 300, 200, 100)])
def test_unequal_disks_are_full_of_pieces_together(sizes):
    free, stored = {str(n): size for n, size in enumerate(sizes)}, 0
    while len(disks := [disk_with(name, size) for name, size in free.items() if size]) >= 4:
        needed, order = always_needed(free, 4), order_for_writing(disks, str(stored))
        for disk in sorted(order, key=lambda one: one.id not in needed)[:4]:
            free[disk.id] -= 1
        stored += 1
    assert stored == 400


def disk_with(name, free_bytes):
    working = {"use": DiskUse.IN_USE, "state": DiskState.OK}
    return Disk(id=name, path=name, device=int(name), free_bytes=free_bytes, **working)


def test_name_range_has_all_files_of_a_body_and_none_of_its_neighbours():
    before, own, after = ("a" * 63 + digit for digit in "789")
    files = [pieces.WHOLE, pieces.Piece(1, 99), pieces.Piece(2, 0), pieces.Piece(4, 11)]
    first, end = pieces.name_range(own)

    names = [piece.file_name(sha256) for sha256 in (before, own, after) for piece in files]

    assert [name for name in names if first <= name <= end] == [p.file_name(own) for p in files]

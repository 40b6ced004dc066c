"""Reads with real threads, from pieces in memory."""

import random
import threading
import tracemalloc

import pytest

from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.sources import piece_reads
from rs3gw.storage.core import erasure_code
from rs3gw.storage.core.pieces import BLOCK_BYTES, Piece

STRIPE = random.Random(1).randbytes(4 * BLOCK_BYTES)


class PieceInMemory:
    is_here, is_slow = True, False

    def __init__(self, number):
        self.piece, self.key, self.asked = Piece(4, number), f"disk {number}", []
        self.block = erasure_code.encode(4, STRIPE, [number])[number]
        self.answers = lambda _: True

    def read(self, _, stripes):
        self.asked += stripes
        return [bytes(self.block) for _ in stripes] if self.answers(stripes) else []


@pytest.fixture
def stored():
    return list(map(PieceInMemory, range(6)))


def right_stripes(stored, count):
    span = Span("", count * len(STRIPE), 0, count * len(STRIPE))
    return [chunk == STRIPE for chunk in piece_reads.read(span, stored)]


def test_small_range_reads_one_block(stored):
    span = Span("", 9 * len(STRIPE), 5 * BLOCK_BYTES, 10)
    assert b"".join(piece_reads.read(span, stored)) == STRIPE[BLOCK_BYTES:][:10]
    assert [one.asked for one in stored] == [[], [1], [], [], [], []]


def test_read_goes_around_a_hanging_and_a_dying_piece_in_its_middle(stored):
    has_ended = threading.Event()
    stored[0].answers = lambda stripes: stripes.start < 4 or has_ended.wait()
    stored[2].answers = lambda stripes: stripes.start < 8
    try:
        assert right_stripes(stored, 20) == [True] * 20
    finally:
        has_ended.set()


def test_all_pieces_may_be_damaged_in_different_places(stored):
    for number, one in enumerate(stored):
        one.answers = lambda stripes, number=number: 4 * number not in stripes
    assert right_stripes(stored, 24) == [True] * 24


def test_read_ends_where_too_few_pieces_are_left(stored):
    for one in stored[:3]:
        one.answers = lambda stripes: stripes.start < 8
    assert right_stripes(stored, 20) == [True] * 8


def test_memory_does_not_grow_with_the_body(stored):
    tracemalloc.start()
    try:
        assert all(right_stripes(stored[2:], 200))
        assert tracemalloc.get_traced_memory()[1] < 20 * len(STRIPE)
    finally:
        tracemalloc.stop()

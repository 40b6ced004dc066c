"""Streams between regions arrive as they were sent, or not at all."""

import os

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from rs3gw.bodies.core import encrypted_streams
from rs3gw.bodies.core.encrypted_streams import (
    FRAME_BYTES,
    BrokenStream,
    LinkKey,
    decode,
    encode,
)

KEY = LinkKey.of("k" * 40)
OTHER = LinkKey.of("o" * 40)
SALT = bytes(range(32))
plains = st.one_of(
    st.binary(max_size=100),
    st.integers(0, 3 * FRAME_BYTES).map(lambda size: b"abc"[:1] * size),
    st.just(os.urandom(FRAME_BYTES + 1)),
)
levels = st.sampled_from([0, 1, 3])


def sent(plain, *, key=KEY, level=3, about="blob x"):
    return b"".join(encode([plain], about=about, salt=SALT, level=level, key=key))


def read(stream, *, keys=(OTHER, KEY), about="blob x", needs_key=True):
    return b"".join(decode([stream], about=about, keys=keys, needs_key=needs_key))


@given(plains, levels, st.sampled_from([None, KEY]), st.integers(1, 70_000))
@settings(max_examples=60, deadline=None)
def test_stream_round_trips_with_any_chunk_size(plain, level, key, piece):
    stream = sent(plain, key=key, level=level)
    pieces = [stream[i : i + piece] for i in range(0, len(stream), piece)]
    assert b"".join(decode(pieces, about="blob x", keys=[KEY])) == plain


@given(st.binary(min_size=1, max_size=200), st.data())
@settings(max_examples=200, deadline=None)
def test_tampered_stream_is_rejected(plain, data):
    """Finds: flags, numbers or the end of a stream that are not bound in."""
    stream = bytearray(sent(plain))
    place = data.draw(st.integers(0, len(stream) - 1))
    stream[place] ^= data.draw(st.integers(1, 255))
    with pytest.raises(BrokenStream):
        read(bytes(stream))


def test_dropped_reordered_or_repeated_frames_are_rejected():
    head, *rest = encode([b"a" * 3 * FRAME_BYTES], about="blob x", salt=SALT, level=0, key=KEY)
    first, second, third = rest
    for wrong in ([second, first, third], [first, third], [first, second], [*rest, first]):
        with pytest.raises(BrokenStream):
            read(head + b"".join(wrong))


def test_stream_is_bound_to_its_associated_data():
    with pytest.raises(BrokenStream, match="damaged or was altered"):
        read(sent(b"hello"), about="blob y")


def test_plaintext_stream_or_retired_key_is_rejected():
    with pytest.raises(BrokenStream, match="not encrypted"):
        read(sent(b"hello", key=None))
    with pytest.raises(BrokenStream, match="rotated"):
        read(sent(b"hello"), keys=[OTHER])


def test_compression_stops_early_for_incompressible_data(monkeypatch):
    tried = []
    compressor = encrypted_streams.zstandard.ZstdCompressor

    class Counting:
        def __init__(self, level):
            self._own = compressor(level=level)

        def compress(self, data):
            tried.append(len(data))
            return self._own.compress(data)

    monkeypatch.setattr(encrypted_streams.zstandard, "ZstdCompressor", Counting)
    noise = os.urandom(32 * FRAME_BYTES)
    stream = sent(noise, key=None)
    assert len(tried) == 2
    assert len(stream) < len(noise) + 1000


def test_decompression_bomb_frame_is_rejected():
    bomb = encrypted_streams.zstandard.ZstdCompressor().compress(b"\0" * 50 * FRAME_BYTES)
    frame = encrypted_streams._FRAME.pack(3, len(bomb)) + bomb
    with pytest.raises(BrokenStream, match="too large"):
        read(
            encrypted_streams._HEAD.pack(encrypted_streams.MAGIC, encrypted_streams.NO_KEY, SALT)
            + frame,
            needs_key=False,
        )

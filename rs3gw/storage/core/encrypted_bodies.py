"""Encrypted bodies: AES-256-GCM in frames, so that any range can be read and verified.

A stored body is a head with a random salt, and the frames of the plaintext. A frame's nonce is the
salt and its number; its associated data says whether it is the last one. So decryption fails if a
frame is altered, moved, left out or added, or if the body is cut off.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

MAGIC = b"rs3gwA1\n"
SALT_BYTES = 8
HEAD_BYTES = len(MAGIC) + SALT_BYTES
FRAME_BYTES = 64 * 1024
TAG_BYTES = 16
KEY_BYTES = 32
_STORED_FRAME_BYTES = FRAME_BYTES + TAG_BYTES


class DecryptionFailed(Exception):
    """A body is damaged, or was encrypted with another key."""


@dataclass(frozen=True, slots=True)
class FrameSpan:
    """Which stored bytes hold a range of the plaintext.

    Attributes:
        first_frame: Number of the first frame, from 0.
        offset: First stored byte.
        length: Number of stored bytes.
        skip_bytes: Plaintext bytes before the range in the first frame.
    """

    first_frame: int
    offset: int
    length: int
    skip_bytes: int


class _Frame:
    """Collects the bytes of one frame and no more, because thousands of streams may be open."""

    def __init__(self, size_bytes: int) -> None:
        self._size_bytes = size_bytes
        self._data = b""

    def __len__(self) -> int:
        return len(self._data)

    def fill(self, data: memoryview) -> memoryview:
        """Add what fits, and return the rest."""
        room = self._size_bytes - len(self._data)
        self._data += data[:room]
        return data[room:]

    def take(self) -> bytes:
        data, self._data = self._data, b""
        return data


def frame_count(size_bytes: int) -> int:
    """Return the number of frames; an empty body has one."""
    return max(1, -(-size_bytes // FRAME_BYTES))


def encrypted_size(size_bytes: int) -> int:
    """Return how many bytes a plaintext of this size takes when it is stored."""
    return HEAD_BYTES + size_bytes + TAG_BYTES * frame_count(size_bytes)


def frame_span(start: int, length: int, size_bytes: int) -> FrameSpan:
    """Return where a non-empty range of a plaintext of `size_bytes` is stored."""
    assert start >= 0 and 0 < length <= size_bytes - start
    first, last = start // FRAME_BYTES, (start + length - 1) // FRAME_BYTES
    offset = HEAD_BYTES + first * _STORED_FRAME_BYTES
    end = min(HEAD_BYTES + (last + 1) * _STORED_FRAME_BYTES, encrypted_size(size_bytes))
    return FrameSpan(first, offset, end - offset, start - first * FRAME_BYTES)


def _nonce(salt: bytes, number: int) -> bytes:
    return salt + number.to_bytes(4, "big")


def _associated_data(*, is_last: bool) -> bytes:
    return MAGIC + (b"last" if is_last else b"more")


def encrypt_stream(chunks: Iterable[bytes], key: bytes, salt: bytes) -> Iterator[bytes]:
    """Encrypt chunks of any sizes; the salt is random, and never used twice with one key."""
    assert len(key) == KEY_BYTES and len(salt) == SALT_BYTES
    cipher = AESGCM(key)
    yield MAGIC + salt
    frame, number, more = _Frame(FRAME_BYTES), 0, _associated_data(is_last=False)
    for chunk in chunks:
        rest = memoryview(chunk)
        # A full frame is held back until more follows: it may be the last one.
        while rest := frame.fill(rest):
            yield cipher.encrypt(_nonce(salt, number), frame.take(), more)
            number += 1
    yield cipher.encrypt(_nonce(salt, number), frame.take(), _associated_data(is_last=True))


def salt_of(head: bytes) -> bytes:
    """Return the salt that a stored body begins with.

    Raises:
        SealedBodyBroken: The bytes are not the head of a sealed body.
    """
    if len(head) != HEAD_BYTES or not head.startswith(MAGIC):
        raise DecryptionFailed("the body does not begin with an encryption header")
    return head[len(MAGIC) :]


def decrypt_frames(
    stored: Iterable[bytes], key: bytes, salt: bytes, *, first_frame: int, size_bytes: int
) -> Iterator[bytes]:
    """Decrypt consecutive frames; `size_bytes` is the size of the whole plaintext.

    Raises:
        SealedBodyBroken: A frame is damaged.
    """
    cipher = AESGCM(key)
    last = frame_count(size_bytes) - 1
    number = first_frame
    frame = _Frame(_STORED_FRAME_BYTES)
    for chunk in stored:
        rest = frame.fill(memoryview(chunk))
        while number < last and len(frame) == _STORED_FRAME_BYTES:
            yield _decrypt(cipher, salt, number, frame.take(), is_last=False)
            number += 1
            rest = frame.fill(rest)
        if rest:
            raise DecryptionFailed("the body goes on after its last frame")
    if number == last and frame:
        yield _decrypt(cipher, salt, number, frame.take(), is_last=True)
    elif frame:
        raise DecryptionFailed("the body ends in the middle of a frame")


def decrypt_stream(stored: Iterable[bytes], key: bytes) -> Iterator[bytes]:
    """Decrypt a whole body of unknown size.

    Raises:
        SealedBodyBroken: The body is damaged or cut off, or the key is wrong.
    """
    cipher = AESGCM(key)
    buffer, salt, number = bytearray(), b"", 0
    for chunk in stored:
        buffer += chunk
        if not salt and len(buffer) >= HEAD_BYTES:
            salt = salt_of(bytes(buffer[:HEAD_BYTES]))
            del buffer[:HEAD_BYTES]
        # A full frame is held back until more follows: it may be the last one.
        while salt and len(buffer) > _STORED_FRAME_BYTES:
            yield _decrypt(cipher, salt, number, bytes(buffer[:_STORED_FRAME_BYTES]), is_last=False)
            del buffer[:_STORED_FRAME_BYTES]
            number += 1
    if not salt:
        raise DecryptionFailed("it ends before its first frame")
    yield _decrypt(cipher, salt, number, bytes(buffer), is_last=True)


def decrypt_range(
    stored: Iterable[bytes], key: bytes, salt: bytes, *, start: int, length: int, size_bytes: int
) -> Iterator[bytes]:
    """Decrypt a range from the bytes that `frame_span` names for the same arguments.

    Raises:
        SealedBodyBroken: A frame is damaged, or missing at the end.
    """
    span = frame_span(start, length, size_bytes)
    skip_bytes, left_bytes = span.skip_bytes, length
    for plain in decrypt_frames(
        stored, key, salt, first_frame=span.first_frame, size_bytes=size_bytes
    ):
        piece = plain[skip_bytes : skip_bytes + left_bytes]
        skip_bytes, left_bytes = 0, left_bytes - len(piece)
        yield piece
    if left_bytes:
        raise DecryptionFailed("the body ends too early")


def _decrypt(cipher: AESGCM, salt: bytes, number: int, frame: bytes, *, is_last: bool) -> bytes:
    try:
        return cipher.decrypt(_nonce(salt, number), frame, _associated_data(is_last=is_last))
    except InvalidTag:
        raise DecryptionFailed(f"frame {number} is damaged or was altered") from None

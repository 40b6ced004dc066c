"""Encodes streams to other regions in frames, which are compressed and encrypted.

A frame is compressed if that saves something, and by itself, so that the size of one object never
depends on the content of another. It is encrypted with AES-256-GCM under a key that is derived for
this stream from the link's key and a random salt. The encryption also covers the number of the
frame, whether it is the last one, and what the stream is about, so frames cannot be changed, moved,
left out, or put into another stream.
"""

import hashlib
import hmac
import struct
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

import zstandard
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

MAGIC = b"rs3gwF1\n"
FRAME_BYTES = 256 * 1024
SALT_BYTES = 32
KEY_ID_BYTES = 8
# Compression must save 5 %. If it does not, the next frames are sent uncompressed.
SAVING_MIN = 0.05
UNCOMPRESSED_RUN_FRAMES = 15
_HEAD = struct.Struct(f">{len(MAGIC)}s{KEY_ID_BYTES}s{SALT_BYTES}s")
_FRAME = struct.Struct(">BI")
_COMPRESSED, _LAST = 1, 2
_OVERHEAD_BYTES_MAX = 1024
NO_KEY = b"\0" * KEY_ID_BYTES


class BrokenStream(ValueError):
    """The stream was altered in transit, or encrypted with an unknown key."""


@dataclass(frozen=True, slots=True)
class LinkKey:
    """The key of a link between two regions: at least 16 bytes, named by an id of 8 bytes."""

    key_id: bytes
    secret: bytes

    @classmethod
    def of(cls, pairing_key: str) -> LinkKey:
        """Derive the link's key from the pairing key of two regions."""
        key_id = hashlib.sha256(b"rs3gw link key " + pairing_key.encode()).digest()
        return cls(key_id[:KEY_ID_BYTES], pairing_key.encode())

    def cipher(self, salt: bytes) -> AESGCM:
        return AESGCM(hmac.digest(self.secret, b"rs3gw stream " + salt, "sha256"))


def encode(
    chunks: Iterable[bytes], *, about: str, salt: bytes, level: int = 0, key: LinkKey | None = None
) -> Iterator[bytes]:
    """Encode a stream.

    Args:
        chunks: The plain bytes, in any sizes.
        about: What the stream is about; the receiver must expect the same.
        salt: 32 random bytes that were never used before.
        level: Level of zstd, 1 to 19; 0 for no compression.
        key: The key to encrypt with; None for no encryption.
    """
    assert len(salt) == SALT_BYTES
    yield _HEAD.pack(MAGIC, NO_KEY if key is None else key.key_id, salt)
    compressor = zstandard.ZstdCompressor(level=level) if level else None
    cipher = None if key is None else key.cipher(salt)
    skip_frames = 0
    for number, (plain, is_last) in enumerate(_split_into_frames(chunks)):
        flags, content = (_LAST if is_last else 0), plain
        if compressor is not None and skip_frames == 0:
            shorter = compressor.compress(plain)
            if len(shorter) <= len(plain) * (1 - SAVING_MIN):
                flags, content = flags | _COMPRESSED, shorter
            else:
                skip_frames = UNCOMPRESSED_RUN_FRAMES
        elif skip_frames:
            skip_frames -= 1
        if cipher is not None:
            content = cipher.encrypt(_nonce(number), content, _associated_data(flags, about))
        yield b"".join((_FRAME.pack(flags, len(content)), content))


def _split_into_frames(chunks: Iterable[bytes]) -> Iterator[tuple[bytes, bool]]:
    """Yield frames of the plain bytes, and whether each is the last one; there is at least one."""
    # A full frame waits until more bytes follow, because it may be the last one.
    frame = b""
    for chunk in chunks:
        start = 0
        if frame:
            start = FRAME_BYTES - len(frame)
            frame += chunk[:start]
        while len(chunk) > start:
            if frame:
                yield frame, False
            frame = chunk[start : start + FRAME_BYTES]
            start += FRAME_BYTES
    yield frame, True


def decode(
    stream: Iterable[bytes], *, about: str, keys: Iterable[LinkKey], needs_key: bool = False
) -> Iterator[bytes]:
    """Decode a stream.

    Args:
        stream: The received bytes, in any sizes.
        about: What the stream must be about.
        keys: The keys that this side accepts.
        needs_key: Refuse a stream that is not encrypted.

    Raises:
        BrokenStream: While the stream is read: it was changed, or its key is unknown.
    """
    reader = _Reader(stream)
    yield from _decode_run(reader, about, keys, needs_key=needs_key)
    reader.require_end()


def decode_each(
    stream: Iterable[bytes], abouts: Iterable[str], keys: Sequence[LinkKey]
) -> Iterator[Iterator[bytes]]:
    """Decode streams that follow each other; read each to its end before taking the next."""
    reader = _Reader(stream)
    for about in abouts:
        yield _decode_run(reader, about, keys, needs_key=False)
    reader.require_end()


def _decode_run(
    reader: _Reader, about: str, keys: Iterable[LinkKey], *, needs_key: bool
) -> Iterator[bytes]:
    magic, key_id, salt = _HEAD.unpack(reader.take(_HEAD.size))
    if magic != MAGIC:
        raise BrokenStream("the stream has no valid header")
    cipher = None
    if key_id != NO_KEY:
        key = next((key for key in keys if key.key_id == key_id), None)
        if key is None:
            raise BrokenStream(
                "the stream's encryption key is unknown here; were the region's keys rotated?"
            )
        cipher = key.cipher(salt)
    elif needs_key:
        raise BrokenStream("the stream is not encrypted")
    is_last, number = False, 0
    while not is_last:
        flags, length = _FRAME.unpack(reader.take(_FRAME.size))
        if length > FRAME_BYTES + _OVERHEAD_BYTES_MAX:
            raise BrokenStream("a frame is too long")
        content = reader.take(length)
        if cipher is not None:
            content = _decrypt_frame(cipher, number, content, _associated_data(flags, about))
        yield _decompress_frame(content) if flags & _COMPRESSED else content
        is_last, number = bool(flags & _LAST), number + 1


def _decrypt_frame(cipher: AESGCM, number: int, content: bytes, associated_data: bytes) -> bytes:
    try:
        return cipher.decrypt(_nonce(number), content, associated_data)
    except InvalidTag:
        raise BrokenStream(f"frame {number} is damaged or was altered") from None


def _decompress_frame(content: bytes) -> bytes:
    try:
        # Read no more than a frame can hold: a few compressed bytes could expand to very many.
        with zstandard.ZstdDecompressor().stream_reader(content) as reader:
            plain = reader.read(FRAME_BYTES + 1)
    except zstandard.ZstdError as error:
        raise BrokenStream(f"a frame cannot be decompressed: {error}") from None
    if len(plain) > FRAME_BYTES:
        raise BrokenStream("a frame is too large when decompressed")
    return plain


def _nonce(number: int) -> bytes:
    return number.to_bytes(12, "big")


def _associated_data(flags: int, about: str) -> bytes:
    return MAGIC + bytes([flags]) + about.encode()


class _Reader:
    """Reads exact numbers of bytes from chunks of any size."""

    def __init__(self, chunks: Iterable[bytes]) -> None:
        self._chunks = iter(chunks)
        self._chunk = memoryview(b"")

    def take(self, length: int) -> bytes:
        pieces, missing = [], length
        while missing:
            if not self._chunk:
                chunk = next(self._chunks, None)
                if chunk is None:
                    raise BrokenStream("the stream was cut off")
                self._chunk = memoryview(chunk)
            pieces.append(self._chunk[:missing])
            self._chunk = self._chunk[missing:]
            missing -= len(pieces[-1])
        return b"".join(pieces)

    def require_end(self) -> None:
        if self._chunk or any(self._chunks):
            raise BrokenStream("the stream has extra bytes after its last frame")

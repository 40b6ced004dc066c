"""Decode request bodies in the aws-chunked coding, signed or not, with or without trailers.

Lines and chunks are bounded, and the declared length must be met exactly. A chunk is passed on as
it arrives and its signature is checked at its end, so the payload counts only when the iteration
ends without an error.
"""

import hashlib
import hmac
import re
from collections.abc import Callable, Iterator

from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.signature_v4 import EMPTY_SHA256, signatures_match

STREAMING_PREFIX = "STREAMING-"
SIGNED = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
SIGNED_TRAILER = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
UNSIGNED_TRAILER = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
KINDS = (SIGNED, SIGNED_TRAILER, UNSIGNED_TRAILER)
READ_BYTES = 256 * 1024
LINE_BYTES_MAX = 16 * 1024
TRAILERS_MAX = 16
# At most 64 bits; the declared length of the body limits the size.
_CHUNK = re.compile(rb"([0-9a-fA-F]{1,16})(?:;chunk-signature=([0-9a-f]{64}))?")

Read = Callable[[int], bytes]


class ChunkSigner:
    """Checks the signatures of chunks; each one covers the signature before it."""

    def __init__(self, key: bytes, amz_date: str, scope: str, seed: str) -> None:
        self._key = key
        self._prefix = (amz_date, scope)
        self._previous = seed

    def check(self, kind: str, digests: tuple[str, ...], given: str) -> None:
        """Check the next signature; `kind` is PAYLOAD or TRAILER."""
        text = "\n".join([f"AWS4-HMAC-SHA256-{kind}", *self._prefix, self._previous, *digests])
        expected = hmac.new(self._key, text.encode(), hashlib.sha256).hexdigest()
        if not signatures_match(expected, given):
            raise S3Error(
                "SignatureDoesNotMatch", "The signature of a chunk does not match its content."
            )
        self._previous = expected


class _BufferedInput:
    """A buffer of received bytes that were not consumed yet.

    Used bytes stay in place until more are read, so that tiny chunks cause no copies.
    """

    def __init__(self, read: Read) -> None:
        self._read = read
        self._data = b""
        self._at = 0

    def _fill(self) -> None:
        more = self._read(READ_BYTES)
        if not more:
            raise S3Error("IncompleteBody", "The body ended in the middle of a chunk.")
        self._data = self._data[self._at :] + more
        self._at = 0

    def line(self) -> bytes:
        while (end := self._data.find(b"\n", self._at)) < 0:
            if len(self._data) - self._at > LINE_BYTES_MAX:
                raise S3Error("InvalidRequest", "A line of the body is too long.")
            self._fill()
        line, self._at = self._data[self._at : end], end + 1
        return line.removesuffix(b"\r")

    def pieces(self, size_bytes: int) -> Iterator[bytes]:
        """Yield the next `size_bytes` bytes as they arrive."""
        while size_bytes > 0:
            if self._at >= len(self._data):
                self._fill()
            piece = self._data[self._at : self._at + size_bytes]
            self._at += len(piece)
            size_bytes -= len(piece)
            yield piece

    def has_more(self) -> bool:
        if self._at >= len(self._data):
            self._data, self._at = self._read(READ_BYTES), 0
        return bool(self._data)


class ChunkedBody:
    """An aws-chunked body: iterate over it for the payload, then read `trailers`."""

    def __init__(self, read: Read, *, decoded_bytes: int, signer: ChunkSigner | None) -> None:
        self._source = _BufferedInput(read)
        self._decoded_bytes = decoded_bytes
        self._signer = signer
        self.trailers: dict[str, str] = {}

    def __iter__(self) -> Iterator[bytes]:
        received = 0
        while True:
            size_bytes, signature = self._chunk_head()
            received += size_bytes
            if received > self._decoded_bytes:
                raise S3Error("IncompleteBody", "The body is longer than declared.")
            if self._signer is None:
                yield from self._source.pieces(size_bytes)
            else:
                yield from self._signed_chunk(self._signer, size_bytes, signature)
            if size_bytes == 0:
                break
            if self._source.line():
                raise S3Error("InvalidRequest", "A chunk is longer than its header says.")
        self._read_trailers()
        if received != self._decoded_bytes:
            raise S3Error("IncompleteBody", "The body is shorter than declared.")

    def _signed_chunk(
        self, signer: ChunkSigner, size_bytes: int, signature: str
    ) -> Iterator[bytes]:
        digest = hashlib.sha256()
        for piece in self._source.pieces(size_bytes):
            digest.update(piece)
            yield piece
        signer.check("PAYLOAD", (EMPTY_SHA256, digest.hexdigest()), signature)

    def _chunk_head(self) -> tuple[int, str]:
        match = _CHUNK.fullmatch(self._source.line())
        if not match:
            raise S3Error("InvalidRequest", "The body is not in the aws-chunked coding.")
        if self._signer is not None and match[2] is None:
            raise S3Error("SignatureDoesNotMatch", "A chunk of the body is not signed.")
        return int(match[1], 16), (match[2] or b"").decode()

    def _read_trailers(self) -> None:
        lines = b""
        count = 0
        while self._source.has_more():
            line = self._source.line()
            # minio-go puts an empty line before the signature. Some releases of the SDK for C++
            # end an empty body twice, and send the trailers after the second end.
            lacks_signature = bool(lines) and self._signer is not None
            may_end_again = not (self._decoded_bytes or self.trailers)
            if not (line or lacks_signature or may_end_again):
                break
            name, colon, value = line.partition(b":")
            is_filler = not line or (line == b"0" and may_end_again)
            count += 1
            if not (colon or is_filler) or count > TRAILERS_MAX:
                raise S3Error("MalformedTrailerError", "The trailers of the body are malformed.")
            if is_filler:
                continue
            name, value = name.strip().lower(), value.strip()
            key, text = name.decode("latin-1"), value.decode("latin-1")
            if key == "x-amz-trailer-signature":
                if self._signer is not None:
                    self._signer.check("TRAILER", (hashlib.sha256(lines).hexdigest(),), text)
                    lines = b""
                continue
            self.trailers[key] = text
            lines += name + b":" + value + b"\n"
        if lines and self._signer is not None:
            raise S3Error("SignatureDoesNotMatch", "The trailers of the body are not signed.")

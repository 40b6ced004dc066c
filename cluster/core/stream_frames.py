"""The frames of a stream between two members.

A frame is its length, a tag, and its content: a line of JSON and then a body. The tag is a GMAC of
the content with the frame's number as its nonce. Each direction of each stream has a key of its
own, so a frame that is changed, repeated, reordered or sent back is refused.
"""

import hmac
import json
import struct
from itertools import count
from typing import Any

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

# The largest body of a request, and room for its first line.
CONTENT_BYTES_MAX = 33 * 2**20
NONCE_BYTES = 16
_PREFIX = struct.Struct("!I16s")
_NUMBER_BYTES = 12
Frame = tuple[Any, bytes]


class BadFrame(ConnectionError):
    """The stream must end, because nothing after this frame can be trusted."""


class Frames:
    """One end of a stream.

    Args:
        secret: What both ends know.
        own: This end's node id and the random bytes that it has chosen for this stream.
        other: The same of the other end.
    """

    def __init__(self, secret: bytes, own: tuple[str, bytes], other: tuple[str, bytes]) -> None:
        self._sending, self._receiving = _key(secret, own, other), _key(secret, other, own)
        self._sent, self._received = count(), count()
        self._buffer = bytearray()

    def encode(self, head: object, body: bytes = b"") -> bytes:
        content = b"%b\n%b" % (json.dumps(head).encode(), body)
        tag = self._sending.encrypt(next(self._sent).to_bytes(_NUMBER_BYTES), b"", content)
        return _PREFIX.pack(len(content), tag) + content

    def feed(self, data: bytes | memoryview) -> Frame | None:
        """Take received bytes; return the frame that they complete, or raise `BadFrame`."""
        self._buffer += data
        if len(self._buffer) < _PREFIX.size:
            return None
        length, tag = _PREFIX.unpack_from(self._buffer)
        missing_bytes = _PREFIX.size + length - len(self._buffer)
        # The two ends take turns, so nothing follows a frame before it is answered.
        if length > CONTENT_BYTES_MAX or missing_bytes < 0:
            raise BadFrame("a frame has a wrong length")
        if missing_bytes:
            return None
        whole, self._buffer = self._buffer, bytearray()
        view, number = memoryview(whole), next(self._received).to_bytes(_NUMBER_BYTES)
        try:
            self._receiving.decrypt(number, tag, view[_PREFIX.size :])
            end = whole.index(b"\n", _PREFIX.size)
            return json.loads(whole[_PREFIX.size : end].decode()), bytes(view[end + 1 :])
        except (InvalidTag, ValueError):
            raise BadFrame("a frame was changed, repeated or reordered") from None


def _key(secret: bytes, sender: tuple[str, bytes], receiver: tuple[str, bytes]) -> AESGCM:
    ends = [[node_id, nonce.hex()] for node_id, nonce in (sender, receiver)]
    return AESGCM(hmac.digest(secret, json.dumps(ends).encode(), "sha256"))

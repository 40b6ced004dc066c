"""Encodes a small batch of events as a query parameter of the requests that upload its bodies.

Replication sends another region events (the records of changes) in batches, and sends the large
bodies (the objects' bytes) separately, in byte ranges called spans. To save a round trip, each
request that uploads spans also carries the encoded batch. The receiver applies the batch in the
request that completes the last body, so the events need no request of their own.

The batch is in the query because the request's signature covers the query but not the streamed
content, and because a node that does not know the parameter ignores it.
"""

import base64
import binascii

from rs3gw.common import url_base64

# The greatest length of an encoded batch, in characters. Proxies allow 8 KiB for a request line,
# and the names of the spans need the rest. This is enough for a few events, or for one event with
# ample metadata.
TEXT_BYTES_MAX = 4096
# The most large bodies that a carried batch may have. The number is small because each request that
# completes one body makes the receiver check for all the others.
BODIES_MAX = 16
# The greatest size of a batch before compression, in bytes. A larger batch would hardly fit into
# `TEXT_BYTES_MAX` after compression, so no time is spent on encoding it.
PLAIN_BYTES_MAX = 8 * TEXT_BYTES_MAX


def may_fit(plain_bytes: int, large_bodies: int) -> bool:
    """Return whether a batch is worth encoding, by its uncompressed size and its large bodies.

    A batch without large bodies has no upload requests that could carry it.
    """
    return 0 < large_bodies <= BODIES_MAX and plain_bytes <= PLAIN_BYTES_MAX


def to_text(frames: bytes) -> str:
    """Encode a batch as URL-safe base64 without padding. Return "" if the result is too long.

    Args:
        frames: The batch, which the caller has serialized and compressed.
    """
    text = base64.urlsafe_b64encode(frames).decode().rstrip("=")
    return text if len(text) <= TEXT_BYTES_MAX else ""


def from_text(text: str) -> bytes:
    """Decode the result of `to_text`. Return empty bytes if the text cannot be decoded."""
    # `to_text` has stripped the padding. Two "=" are always enough, and a surplus is ignored.
    try:
        return url_base64.decode(text.encode("ascii", "replace") + b"==")
    except binascii.Error:
        return b""

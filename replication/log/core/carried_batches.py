"""Encodes a small batch of events for the query of the requests that send its bodies.

The request that completes the bodies applies the batch, so the events need no request of their
own. The batch is in the query because the signature covers the query but not a stream, and because
a node that does not know the parameter ignores it.
"""

import base64
import binascii

# The most characters of an encoded batch. Proxies allow 8 KiB for a request line, and the names of
# the spans need the rest. This is enough for a few events, or for one with ample metadata.
TEXT_BYTES_MAX = 4096
# The most large bodies of a carried batch. Each request that completes a body looks for all others.
BODIES_MAX = 16
# A batch of more bytes than this would not fit after compression either, so it is not encoded.
PLAIN_BYTES_MAX = 8 * TEXT_BYTES_MAX


def may_fit(plain_bytes: int, large_bodies: int) -> bool:
    """Return whether a batch of this size, with so many large bodies, is worth encoding."""
    return 0 < large_bodies <= BODIES_MAX and plain_bytes <= PLAIN_BYTES_MAX


def to_text(frames: bytes) -> str:
    """Return the frames of a batch as the value of a query parameter; "" if they are too long."""
    text = base64.urlsafe_b64encode(frames).decode().rstrip("=")
    return text if len(text) <= TEXT_BYTES_MAX else ""


def from_text(text: str) -> bytes:
    """Return the frames that `to_text` has encoded; no bytes if the text is anything else."""
    try:
        return base64.urlsafe_b64decode(text.encode("ascii", "replace") + b"==")
    except binascii.Error:
        return b""

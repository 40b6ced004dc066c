"""Encodes a small batch of replication events as a query parameter, to save a round trip.

A region (a cluster) replicates to another region by sending batches of events, which are records of
changes. The bytes of an object are its "body". A small body travels inside the batch, but a large
body must be uploaded first, in separate requests. The batch would then need one more request.

To avoid that request, each upload request also "carries" the batch in its query. The receiver
applies the batch in the request that completes the last body. The sender (`event_transport`) calls
`may_fit` and `to_text`, and the receiver calls `from_text`.

The batch is in the query because the request's signature covers the query but not the streamed
content, and because a node that does not know the parameter ignores it.
"""

import base64
import binascii

from rs3gw.common import url_base64

# The greatest length of an encoded batch, in characters. Proxies allow 8 KiB for a request line,
# and the list of the uploaded byte ranges needs the rest. The limit is enough for a few events, or
# for one event with ample metadata.
TEXT_BYTES_MAX = 4096
# The most large bodies that a carried batch may have. The number is small because each request that
# completes one body makes the receiver check for all the others.
BODIES_MAX = 16
# The greatest size of a batch before compression, in bytes. A larger batch would hardly fit into
# `TEXT_BYTES_MAX` after compression, so no time is spent on encoding it.
PLAIN_BYTES_MAX = 8 * TEXT_BYTES_MAX


def may_fit(plain_bytes: int, large_bodies: int) -> bool:
    """Return whether a batch may be small enough to be carried, and so is worth encoding.

    Args:
        plain_bytes: The size of the serialized batch before compression.
        large_bodies: The number of the batch's bodies that are uploaded separately. With none,
            there is no upload request that could carry the batch.
    """
    return 0 < large_bodies <= BODIES_MAX and plain_bytes <= PLAIN_BYTES_MAX


def to_text(frames: bytes) -> str:
    """Encode a batch as URL-safe base64 without padding. Return "" if the result is too long.

    Args:
        frames: The batch in its wire format, already serialized and compressed by the caller.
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

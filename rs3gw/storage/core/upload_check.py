"""Compares what an S3 endpoint reports about an object with what was uploaded."""

import re
from dataclasses import dataclass

# The MD5 of the bytes; or the MD5 of the parts' MD5s, and the number of parts.
_TAG = re.compile(r"[0-9a-f]{32}(-[1-9][0-9]{0,4})?")


@dataclass(frozen=True, slots=True, kw_only=True)
class Content:
    """Size and hashes of an object.

    Attributes:
        etag: Entity tag without quotes; "" if it is not a hash of the bytes.
        size_bytes: None if unknown.
        sha256: "" if unknown.
    """

    etag: str = ""
    size_bytes: int | None = None
    sha256: str = ""

    def to_text(self) -> str:
        """Return what `parse_content` reads: size and entity tag."""
        return f"{self.size_bytes}/{self.etag}"


def parse_content(text: str) -> Content | None:
    """Return what `Content.to_text` wrote, None for any other text."""
    size, separator, etag = text.partition("/")
    is_size = size.isascii() and size.isdecimal() and len(size) < 20
    if not separator or not is_size or (etag and not _TAG.fullmatch(etag)):
        return None
    return Content(etag=etag, size_bytes=int(size))


def describe_mismatch(sent: Content, stored: Content) -> str:
    """Return how the stored object differs from the uploaded one; "" if no difference shows."""
    if None not in (sent.size_bytes, stored.size_bytes) and sent.size_bytes != stored.size_bytes:
        return f"it has {stored.size_bytes} bytes instead of {sent.size_bytes}"
    if sent.sha256 and stored.sha256:
        return "" if sent.sha256 == stored.sha256 else "it has another SHA-256"
    if _are_comparable(sent.etag, stored.etag) and sent.etag != stored.etag:
        return f"its entity tag is {stored.etag} instead of {sent.etag}"
    return ""


def hashes_match(sent: Content, stored: Content) -> bool:
    """Return whether a hash proves that the endpoint has the uploaded bytes."""
    has_sha256 = bool(sent.sha256) and sent.sha256 == stored.sha256
    return has_sha256 or (_are_comparable(sent.etag, stored.etag) and sent.etag == stored.etag)


def _are_comparable(one: str, other: str) -> bool:
    """Return whether two entity tags are MD5 hashes of the same number of parts."""
    first, second = _TAG.fullmatch(one), _TAG.fullmatch(other)
    return first is not None and second is not None and first[1] == second[1]

"""The patterns here that match the same buckets and objects as the resources of a MinIO statement.

For a request to a bucket, MinIO compares the patterns of a user's policy with `bucket/`. So
`photos/*` covers the bucket itself, and `*-logs` covers no bucket.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass

_ARN = "arn:aws:s3:::"
_WILDCARD = re.compile(r"[*?]")


@dataclass(frozen=True, slots=True)
class Resources:
    """The patterns for actions on buckets, and those for actions on objects."""

    buckets: frozenset[str]
    objects: frozenset[str]

    @property
    def can_share_statement(self) -> bool:
        """Whether neither set of patterns matches more than the other one of its own kind."""
        return all(
            not _WILDCARD.search(one) or (one.endswith("*") and f"{one}/*" in self.objects)
            for one in self.buckets - self.objects
        ) and all("/" in one for one in self.objects - self.buckets)


def map_resources(patterns: Iterable[str], *, is_bucket_policy: bool) -> Resources:
    buckets, objects = set(), set()
    for pattern in patterns:
        objects.add(pattern)
        is_literal = not _WILDCARD.search(pattern)
        if is_literal and "/" in pattern and not pattern.endswith("/"):
            # MinIO also compares a name without its last slash.
            objects.add(f"{pattern}/")
        if is_bucket_policy or is_literal or pattern.endswith("*"):
            buckets.add(pattern)
        stem = pattern.rstrip("*")
        if not is_bucket_policy and stem.endswith(("/", "?")) and stem[:-1] not in ("", _ARN):
            buckets.add(stem[:-1])
    return Resources(frozenset(one for one in buckets if "/" not in one), frozenset(objects))

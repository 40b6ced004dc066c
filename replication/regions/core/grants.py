"""Bucket patterns of grants, and which rules an account made itself."""

import re
from collections.abc import Iterable
from fnmatch import fnmatchcase

# The account that needs no grant.
ROOT = "root"
PATTERNS_MAX = 1000
_PATTERN = re.compile(r"[a-z0-9.*-]{1,63}")


def checked_patterns(patterns: Iterable[str]) -> list[str]:
    """Return bucket patterns in order, each once; raise `ValueError` if one is invalid."""
    unique = sorted(set(patterns))
    if len(unique) > PATTERNS_MAX:
        raise ValueError(f"List at most {PATTERNS_MAX} buckets. A pattern such as acme-* is one.")
    for pattern in unique:
        if not _PATTERN.fullmatch(pattern):
            raise ValueError(
                f"{pattern[:80]!a} is not a bucket name or pattern. Use up to 63 lower-case "
                "letters, digits, dots and hyphens, and * for any text."
            )
    return unique


def is_listed(bucket: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(bucket, pattern) for pattern in patterns)


def is_made_through_s3(rule_name: str) -> bool:
    """Return whether PutBucketReplication named a rule; it calls them `BUCKET:ID`."""
    return ":" in rule_name

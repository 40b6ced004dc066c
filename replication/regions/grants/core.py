"""Which buckets at an S3 endpoint a grant opens to its account."""

import re
from collections.abc import Iterable, Set
from dataclasses import dataclass
from enum import Enum, auto
from fnmatch import fnmatchcase

# The account that needs no grant.
ROOT = "root"
PATTERNS_MAX = 1000
_PATTERN = re.compile(r"[a-z0-9.*-]{1,63}")


def validate_patterns(patterns: Iterable[str]) -> list[str]:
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


@dataclass(frozen=True, slots=True, kw_only=True)
class Usage:
    """The accounts that use a bucket at an S3 endpoint.

    Attributes:
        claimants: They named it through S3 before.
        writers: Their rules copy to it under the objects' own keys, not below a prefix.
        users: Their rules or imports name it in any way.
        reserving: Their grants list it; see `reserves_bucket`.
    """

    claimants: Set[str] = frozenset()
    writers: Set[str] = frozenset()
    users: Set[str] = frozenset()
    reserving: Set[str] = frozenset()


class Verdict(Enum):
    """Whether an account may name a bucket at an S3 endpoint."""

    GRANTED = auto()
    # Only because one of its rules copies there.
    IN_USE = auto()
    # Only if the endpoint has no such bucket.
    IF_NEW = auto()
    TAKEN = auto()


def decide_bucket_access(
    account: str, bucket: str, patterns: Iterable[str], usage: Usage
) -> Verdict:
    """Decide about a bucket; one that several accounts use must be listed in the grant."""
    if any(fnmatchcase(bucket, pattern) for pattern in patterns):
        return Verdict.GRANTED
    if account in usage.claimants and account in usage.writers:
        return Verdict.GRANTED
    if {*usage.claimants, *usage.users} - {account}:
        return Verdict.TAKEN
    if account in usage.claimants:
        return Verdict.GRANTED
    if account in usage.writers:
        return Verdict.IN_USE
    return Verdict.TAKEN if usage.reserving else Verdict.IF_NEW


def reserves_bucket(patterns: Iterable[str], bucket: str) -> bool:
    """Return whether a grant keeps other accounts from claiming a bucket; `*` alone does not."""
    return any(fnmatchcase(bucket, pattern) for pattern in patterns if pattern.strip("*"))

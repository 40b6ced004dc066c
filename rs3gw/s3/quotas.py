"""Refuse writes that would take a bucket or its account over its quota.

A process asks the database at most once a second what is held, and adds what it accepts meanwhile.
So writes that overlap or arrive within the same second may exceed a quota together. Copies from
other nodes are never refused.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Literal

from rs3gw.common import clock
from rs3gw.s3.accounts import cache
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.models import S3User
from rs3gw.s3.request import S3Request
from rs3gw.storage import selectors, usage
from rs3gw.storage.core.quotas import Amount, Quota, parse_quota
from rs3gw.storage.models import Bucket
from rs3gw.storage.quota_usage import QuotaUsage

FRESH_SECONDS = 1.0
KEPT_MAX = 10_000


@dataclass(slots=True)
class _Held:
    amount: Amount
    asked_at: float
    is_exact: bool


_held: dict[str, _Held] = {}
forget = _held.clear


def check_request(request: S3Request, key: str = "") -> None:
    """Refuse a body that does not fit, before it is received.

    Args:
        request: Its headers say how long the body is.
        key: Of the object, where the request's address does not name it.

    Raises:
        S3Error: QuotaExceeded.
    """
    owner = cache.user(request.bucket.owner)
    if not request.bucket.quota and not (owner and owner.quota):
        return
    is_framed = request.declared_sha256.startswith("STREAMING-")
    size = request.headers.get(
        "x-amz-decoded-content-length" if is_framed else "content-length", ""
    )
    size_bytes = int(size) if size.isdecimal() and len(size) < 19 else 0
    check(
        request.bucket, key or request.target.key, size_bytes, is_part="uploadId" in request.query
    )


def check(
    bucket: Bucket, key: str, size_bytes: int, *, objects: int = 1, is_part: bool = False
) -> None:
    """Refuse new objects that do not fit. A part of an upload must fit, but does not count yet.

    Raises:
        S3Error: QuotaExceeded.
    """
    accepted = []
    for kind, name, quota, buckets in _quotas_of(bucket):
        added, whose = Amount(objects, size_bytes), f"The {kind} {name}"
        held = _ask(whose, buckets, is_exact=False)
        if quota.problem(held.amount, added):
            held = _ask(whose, buckets, is_exact=True)
            added -= _replaced(bucket, key)
            if problem := quota.problem(held.amount, added):
                advice = "Delete objects, or ask an administrator for a larger quota."
                raise S3Error("QuotaExceeded", f"{whose} {problem}. {advice}")
        accepted.append((held, added))
    for held, added in () if is_part else accepted:
        held.amount += added


def usage_of(bucket: Bucket) -> list[QuotaUsage]:
    """Return how full the quotas of a bucket and of its account are."""
    return [
        QuotaUsage(kind=kind, name=name, quota=quota, held=usage.current_usage(buckets()))
        for kind, name, quota, buckets in _quotas_of(bucket)
    ]


def _quotas_of(
    bucket: Bucket,
) -> Iterator[tuple[Literal["bucket", "account"], str, Quota, Callable[[], Sequence[int]]]]:
    if bucket.quota:
        yield "bucket", bucket.name, parse_quota(bucket.quota), lambda: [bucket.pk]
    if (owner := cache.user(bucket.owner)) and owner.quota:
        name, quota = bucket.owner, parse_quota(owner.quota)
        yield "account", name, quota, lambda: [one.pk for one in selectors.list_buckets(name)]


def _ask(name: str, buckets: Callable[[], Sequence[int]], *, is_exact: bool) -> _Held:
    """Return what is held, as of at most `FRESH_SECONDS` ago."""
    known, now = _held.get(name), clock.monotonic()
    if known is None or now - known.asked_at > FRESH_SECONDS or is_exact > known.is_exact:
        if len(_held) >= KEPT_MAX:
            _held.clear()
        known = _Held(usage.current_usage(buckets(), is_exact=is_exact), now, is_exact)
        _held[name] = known
    return known


def _replaced(bucket: Bucket, key: str) -> Amount:
    """Return the object that a write replaces; in a bucket with versions its bytes stay."""
    former = selectors.find_entry(bucket, key)
    return Amount() if former is None else Amount(1, 0 if bucket.versioning else former.size_bytes)


def of_accounts() -> dict[str, str]:
    """Return the accounts that have a quota, with its text."""
    return dict(S3User.objects.exclude(quota="").values_list("user_id", "quota"))

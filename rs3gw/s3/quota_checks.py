"""Refuse writes that would take a bucket or its account over its quota.

A process reads the usage once a second and before it refuses, and adds the writes it accepts. So
writes that overlap or arrive within the same second may exceed a quota together. Copies from other
nodes are never refused. Parts of unfinished uploads count once, on every node.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Literal

from rs3gw.common import clock, process_state
from rs3gw.common.prepared_query import prepared
from rs3gw.common.units import format_bytes
from rs3gw.s3.accounts import cached_users
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.models import S3User
from rs3gw.s3.request import S3Request
from rs3gw.storage import multipart_parts, selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.quotas import Amount, Quota, parse_quota
from rs3gw.storage.core.siblings import NULL_VERSION
from rs3gw.storage.live_usage import LiveUsage
from rs3gw.storage.models import Bucket, MultipartUpload
from rs3gw.storage.quota_usage import QuotaUsage

CACHE_SECONDS = 1.0
CACHE_ENTRIES_MAX = 10_000
_NOTHING = Amount()
_quotas_of_accounts = prepared(S3User.objects.exclude(quota="").values_list("user_id", "quota"))


@dataclass(slots=True)
class _CachedUsage:
    stored: LiveUsage
    amount: Amount = field(default_factory=Amount)
    expires_at: float = float("-inf")
    # Whether the writes since the last read were counted less what they replaced.
    is_exact: bool = False
    mark: object = None


@dataclass(frozen=True, slots=True)
class _Scope:
    """The quota of a bucket, or of its account."""

    kind: Literal["bucket", "account"]
    name: str
    quota: Quota

    @property
    def label(self) -> str:
        return f"The {self.kind} {self.name}"

    def bytes_of_parts(self) -> int:
        if self.kind == "bucket":
            bucket = selectors.find_bucket(self.name)
            return multipart_parts.bytes_of_parts(upload__bucket=bucket) if bucket else 0
        return multipart_parts.bytes_of_account_parts(self.name)

    def usage(self) -> QuotaUsage:
        held = LiveUsage(self.kind, self.name).read() + Amount(0, self.bytes_of_parts())
        return QuotaUsage(kind=self.kind, name=self.name, quota=self.quota, held=held)


_usage_cache: dict[str, _CachedUsage] = process_state.resettable({})


def check_request(request: S3Request) -> None:
    """Refuse a body that does not fit, before it is received; see `check_write`."""
    if _has_quota(request.bucket):
        check_write(request.bucket, request.target.key, declared_bytes(request))


def declared_bytes(request: S3Request) -> int:
    """Return the length of a request's content; 0 if its headers declare none."""
    is_framed = request.declared_sha256.startswith("STREAMING-")
    size = request.headers.get(
        "x-amz-decoded-content-length" if is_framed else "content-length", ""
    )
    return int(size) if size.isdecimal() and len(size) < 19 else 0


def check_write(bucket: Bucket, key: str, size_bytes: int) -> None:
    """Refuse an object that does not fit in place of the one that it replaces, or else count it.

    Raises:
        S3Error: QuotaExceeded.
    """
    check_writes(bucket, [(key, size_bytes)])


def check_writes(bucket: Bucket, writes: Sequence[tuple[str, int]]) -> None:
    """Refuse objects, given by key and size, that do not fit together; see `check_write`."""
    last = dict(writes)
    kept = writes if bucket.versioning == "Enabled" else last.items()
    amount = Amount(len(last), sum(size_bytes for _, size_bytes in kept))
    for held, added in _check_quotas(bucket, last, amount):
        held.amount += added


def check_move(source: Bucket, entry: Entry, target: Bucket, key: str) -> None:
    """Refuse an object from another bucket that does not fit; see `check_write`."""
    freed = _replaced_amount(source, entry.key) if source.owner == target.owner else _NOTHING
    amount = Amount(1, entry.size_bytes)
    for held, added in _check_quotas(target, [key], amount, freed_in_account=freed):
        held.amount += added


def check_new_upload(bucket: Bucket, key: str, size_bytes_min: int = 0) -> None:
    """Refuse an upload of unknown size if not even its least size would fit; nothing is counted."""
    _check_quotas(bucket, [key], Amount(1, size_bytes_min))


def check_part(bucket: Bucket, upload: MultipartUpload, number: int, size_bytes: int) -> None:
    """Refuse a part that does not fit; see `check_write`. It replaces the part with its number."""
    if _has_quota(bucket):
        growth = size_bytes - multipart_parts.bytes_of_parts(upload=upload, number=number)
        for held, _ in _check_quotas(bucket, [upload.key], Amount(1, growth), upload):
            # The object that the upload will replace is still there, and the new one is not.
            held.amount += Amount(0, growth)


def check_completion(bucket: Bucket, upload: MultipartUpload, size_bytes: int) -> None:
    """Refuse an object that does not fit in place of its upload's parts; see `check_write`."""
    if _has_quota(bucket):
        # The figures must include every part that is subtracted here.
        invalidate_usage(bucket)
        check_write(bucket, upload.key, size_bytes - multipart_parts.bytes_of_parts(upload=upload))


def invalidate_usage(bucket: Bucket) -> None:
    """Drop the cached usage of a bucket and its account, so the next write reads it again."""
    for scope in _applicable_quotas(bucket):
        if known := _usage_cache.get(scope.label):
            known.expires_at = float("-inf")


def _has_quota(bucket: Bucket) -> bool:
    owner = cached_users.find_user(bucket.owner)
    return bool(bucket.quota or (owner and owner.quota))


def _check_quotas(
    bucket: Bucket,
    keys: Collection[str],
    amount: Amount,
    upload: MultipartUpload | None = None,
    freed_in_account: Amount = _NOTHING,
) -> list[tuple[_CachedUsage, Amount]]:
    """Return each quota's usage and the amount that a write adds, or raise QuotaExceeded."""
    accepted = []
    for scope in _applicable_quotas(bucket):
        quota = scope.quota
        added = amount - freed_in_account if scope.kind == "account" else amount
        held = _cached_usage(scope, is_exact=False)
        # An exact figure must stay exact, because the next write may be refused by it.
        if held.is_exact or quota.problem(held.amount, added):
            held = _cached_usage(scope, is_exact=True)
            for key in keys:
                added -= _replaced_amount(bucket, key)
            # Only a delete is a reason to forget the accepted writes that are still under way.
            if quota.problem(held.amount, added) and held.stored.mark() != held.mark:
                held.expires_at = float("-inf")
                held = _cached_usage(scope, is_exact=True)
            # Users know the size of their file, not that of the part that was refused.
            received = multipart_parts.bytes_of_parts(upload=upload) if upload else None
            if problem := quota.problem(held.amount, added, received_bytes=received):
                advice = _quota_advice(scope.bytes_of_parts() - (received or 0))
                if bucket.versioning and quota.size_bytes:
                    advice += " Older versions count too, until they expire or are deleted."
                raise S3Error("QuotaExceeded", f"{scope.label} {problem}. {advice}")
        accepted.append((held, added))
    return accepted


def _quota_advice(size_bytes: int) -> str:
    """Return what to do next; `size_bytes` is the size of other unfinished uploads."""
    if size_bytes > 0:
        return (
            f"Unfinished multipart uploads take {format_bytes(size_bytes)}. Abort uploads, delete "
            "objects, or ask an administrator for a larger quota."
        )
    return "Delete objects, or ask an administrator for a larger quota."


def usage_of(bucket: Bucket) -> list[QuotaUsage]:
    """Return how full the quotas of a bucket and of its account are."""
    return [one.usage() for one in _applicable_quotas(bucket)]


def usage_of_accounts(accounts: Collection[str]) -> list[QuotaUsage]:
    """Return how full those of these accounts are that have a quota."""
    owners = filter(None, map(cached_users.find_user, accounts))
    return [
        _Scope("account", one.user_id, parse_quota(one.quota)).usage()
        for one in owners
        if one.quota
    ]


def usage_of_account(account: str) -> QuotaUsage:
    """Return what an account holds, also if it has no quota."""
    owner = cached_users.find_user(account)
    return _Scope("account", account, parse_quota(owner.quota if owner else "")).usage()


def _applicable_quotas(bucket: Bucket) -> Iterator[_Scope]:
    if bucket.quota:
        yield _Scope("bucket", bucket.name, parse_quota(bucket.quota))
    if (owner := cached_users.find_user(bucket.owner)) and owner.quota:
        yield _Scope("account", bucket.owner, parse_quota(owner.quota))


def _cached_usage(scope: _Scope, *, is_exact: bool) -> _CachedUsage:
    """Return the usage, cached for at most `CACHE_SECONDS`."""
    known, now = _usage_cache.get(scope.label), clock.monotonic()
    if known is None:
        if len(_usage_cache) >= CACHE_ENTRIES_MAX:
            _usage_cache.clear()
        known = _usage_cache[scope.label] = _CachedUsage(LiveUsage(scope.kind, scope.name))
    if now > known.expires_at or is_exact > known.is_exact:
        known.mark = known.stored.mark() if is_exact else None
        known.amount = known.stored.read() + Amount(0, scope.bytes_of_parts())
        known.expires_at, known.is_exact = now + CACHE_SECONDS, is_exact
    return known


def _replaced_amount(bucket: Bucket, key: str) -> Amount:
    """Return what a write frees: the current object, and the bytes of a replaced version."""
    current = selectors.find_entry(bucket, key)
    replaced = None if bucket.versioning else current
    if bucket.versioning == "Suspended":
        replaced = selectors.find_entry(bucket, key, NULL_VERSION)
    return Amount(int(current is not None), replaced.size_bytes if replaced else 0)


def account_quotas() -> dict[str, str]:
    """Return the accounts that have a quota, with its text."""
    return dict(_quotas_of_accounts())

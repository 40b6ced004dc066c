"""How much of their quotas buckets and accounts use, for metrics and alerts."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Literal

from django.db.models import Sum

from rs3gw.storage.core.quotas import Amount, Quota, parse_quota
from rs3gw.storage.models import BucketUsage
from rs3gw.storage.selectors import SERVED_STATES

# The package that knows accounts adds a function that returns their quotas.
account_quotas: list[Callable[[], Mapping[str, str]]] = []


@dataclass(frozen=True, slots=True, kw_only=True)
class QuotaUsage:
    """A quota, and what its bucket or account held when it was last counted."""

    kind: Literal["bucket", "account"]
    name: str
    quota: Quota
    held: Amount

    @property
    def used_ratio(self) -> float:
        return self.quota.used(self.held)

    @property
    def tone(self) -> str:
        return "bad" if self.used_ratio >= 0.95 else "warn" if self.used_ratio >= 0.8 else "ok"


def all_quotas() -> list[QuotaUsage]:
    """Return all buckets and accounts that have a quota."""
    served = BucketUsage.objects.filter(bucket__state__in=SERVED_STATES)
    usages = [
        QuotaUsage(
            kind="bucket",
            name=usage.bucket.name,
            quota=parse_quota(usage.bucket.quota),
            held=Amount(usage.object_count, usage.size_bytes),
        )
        for usage in served.exclude(bucket__quota="").select_related("bucket")
    ]
    for name, text in [pair for read in account_quotas for pair in read().items()]:
        held = served.filter(bucket__owner=name).aggregate(
            objects=Sum("object_count", default=0), size_bytes=Sum("size_bytes", default=0)
        )
        usages.append(
            QuotaUsage(kind="account", name=name, quota=parse_quota(text), held=Amount(**held))
        )
    return usages

"""How much of their quotas buckets and accounts use, for metrics and alerts."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal

from django.db.models import Sum

from rs3gw.common.prepared_query import prepared
from rs3gw.common.slots import Slot
from rs3gw.conditions.core import declared
from rs3gw.storage.core.quotas import Amount, Quota, parse_quota
from rs3gw.storage.models import BucketUsage
from rs3gw.storage.selectors import SERVED_STATES, open_parts

# The quota of each account that has one.
account_quotas: Slot[[], Mapping[str, str]] = Slot()
_served = BucketUsage.objects.filter(bucket__state__in=SERVED_STATES)
_with_quota = prepared(_served.exclude(bucket__quota="").select_related("bucket"))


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
        return declared.QUOTA_USED.tone_at(100 * self.used_ratio)


def all_quotas() -> list[QuotaUsage]:
    """Return all buckets and accounts that have a quota, with their unfinished uploads."""
    limited = _with_quota()
    accounts = list(account_quotas().items())
    if not limited and not accounts:
        return []
    in_bucket, of_account = _bytes_of_parts()
    usages = [
        QuotaUsage(
            kind="bucket",
            name=usage.bucket.name,
            quota=parse_quota(usage.bucket.quota),
            held=Amount(usage.object_count, usage.size_bytes + in_bucket[usage.bucket_id]),
        )
        for usage in limited
    ]
    sums = _served.values_list("bucket__owner").annotate(Sum("object_count"), Sum("size_bytes"))
    counted = {owner: Amount(int(objects), int(size)) for owner, objects, size in sums.order_by()}
    for name, text in accounts:
        held = counted.get(name, Amount()) + Amount(0, of_account[name])
        usages.append(QuotaUsage(kind="account", name=name, quota=parse_quota(text), held=held))
    return usages


def _bytes_of_parts() -> tuple[Counter[int], Counter[str]]:
    """Return the size of unfinished uploads by the id of their bucket, and by its owner."""
    in_bucket: Counter[int] = Counter()
    of_account: Counter[str] = Counter()
    parts = open_parts().filter(upload__bucket__state__in=SERVED_STATES).order_by()
    groups = parts.values_list("upload__bucket", "upload__bucket__owner")
    for bucket_id, owner, size_bytes in groups.annotate(size=Sum("size_bytes")):
        in_bucket[bucket_id] += size_bytes
        of_account[owner] += size_bytes
    return in_bucket, of_account

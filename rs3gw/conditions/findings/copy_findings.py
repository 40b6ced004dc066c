"""The overview's finding about writes that exist only at a copy."""

from urllib.parse import urlencode

from replication.regions.failover import bucket_copies
from rs3gw.common.cache import Expiring
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding

FRESH_SECONDS = 5.0
BUCKETS_NAMED_MAX = 3
_unreturned = Expiring(bucket_copies.writes_missing_at_source, FRESH_SECONDS)


def unreturned_write_findings() -> list[Finding]:
    copies = _unreturned.get()
    if not copies:
        return []
    total, named = sum(one.count for one in copies), copies[:BUCKETS_NAMED_MAX]
    names = ", ".join(one.bucket for one in named)
    if len(copies) > len(named):
        names += f" and {len(copies) - len(named):,} more"
    sources = " or ".join(sorted({one.source for one in copies}))
    writes = "1 write exists" if total == 1 else f"{total:,} writes exist"
    headline = f"{writes} only in the {'copy' if len(copies) == 1 else 'copies'} of {names}"
    detail = (
        f"No rule sends writes from here back to {sources}. Point the clients there, "
        "or add a rule in this direction."
    )
    buttons = [
        Button(
            "List them" if len(copies) == 1 else f"List those of {one.bucket}",
            "admin:unreturned-writes",
            query=f"?{urlencode({'bucket': one.bucket})}",
        )
        for one in named
    ]
    return [
        declared.WRITES_ONLY_IN_COPY.finding(headline, advice=detail, buttons=buttons, value=total)
    ]

"""Findings of the overview about changes that one region refuses from another."""

from collections.abc import Iterator, Sequence
from urllib.parse import urlencode

from replication.models import RefusedBucket
from replication.regions.agreed import mirror_terms
from replication.regions.openings import selectors
from rs3gw.common.web.buttons import Button, changelist_button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.conditions.findings.mirror_findings import OPEN_MIRRORS

SHOWN_MAX = 5


def outgoing_refusal_findings(rows: Sequence[RefusedBucket]) -> list[Finding]:
    """Return the buckets of this region that another one refuses."""
    findings = [
        declared.BUCKET_REFUSED.finding(
            f"{row.region} refuses the changes of {row.bucket}",
            advice=row.reason,
            buttons=[_refused_bucket_button(row)],
            about=row.region,
        )
        for row in rows[:SHOWN_MAX]
    ]
    if (more := len(rows) - SHOWN_MAX) > 0:
        findings.append(
            declared.BUCKET_REFUSED.finding(
                f"Other refused buckets: {more:,}",
                advice="",
                buttons=[_rules_button("")],
                about=[row.region for row in rows[SHOWN_MAX:]],
            )
        )
    return findings


def _refused_bucket_button(row: RefusedBucket) -> Button:
    mirror = mirror_terms.active_mirror_with(row.region)
    if mirror and mirror.covers(row.bucket):
        return OPEN_MIRRORS
    return _rules_button(f"?{urlencode({'q': row.bucket})}")


def _rules_button(query: str) -> Button:
    return changelist_button("Open rules", "replication_bucketreplicationconfig", query)


def incoming_refusal_findings() -> Iterator[Finding]:
    """Yield the changes of paired regions that this one refuses."""
    problems = [one for one in selectors.refused_changes() if one.is_problem]
    for one in problems[:SHOWN_MAX]:
        show = Button("Show it", "admin:refusals", query=f"?{urlencode({'region': one.region})}")
        query = urlencode({"region": one.region, "bucket": one.bucket, "account": one.account})
        open_bucket = Button(
            f"Open this bucket to {one.account}",
            "admin:open-bucket",
            query=f"?{query}",
            permission="replication.change_replicationregion",
        )
        buttons = [open_bucket, show] if one.can_be_opened else [show]
        if one.is_name_taken:
            buttons = [OPEN_MIRRORS]
        yield declared.CHANGES_REFUSED.finding(
            one.title, advice=one.fix, buttons=buttons, about=one.region
        )
    if (more := len(problems) - SHOWN_MAX) > 0:
        regions = changelist_button("Open regions", "replication_replicationregion")
        headline = f"Other refusals of changes from paired regions: {more:,}"
        yield declared.CHANGES_REFUSED.finding(
            headline,
            advice="The page of each region lists them.",
            buttons=[regions],
            about=[one.region for one in problems[SHOWN_MAX:]],
        )

"""Findings about mirrors and regions that are incomplete although no change waits."""

from collections.abc import Iterator

from django.conf import settings

from replication.regions.agreed import mirror_notices, rollback_records
from replication.regions.agreed.mirror_notices import Kind, Notice
from replication.regions.mirrors.region_catch_up import LOST_BUCKETS_MAX, LOST_COUNT_MAX
from replication.regions.mirrors.returning_regions import refill_advice
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding

OPEN_MIRRORS = Button("Open mirrors", "admin:mirrors")


def incomplete_mirror_findings() -> Iterator[Finding]:
    own = settings.RS3GW_REGION
    for region in sorted({one.region for one in rollback_records.open_records()}):
        yield declared.REGION_GONE_BACK.finding(about=region)
    for region, kind, notice in mirror_notices.open_notices():
        match kind:
            case Kind.BEHIND_HERE:
                yield from _catch_up_findings(notice, behind=own, ahead=region)
            case Kind.BEHIND_THERE:
                yield from _catch_up_findings(notice, behind=region, ahead=own)
            case Kind.DIFFERENT:
                detail = f"Sending them again did not help. Run: rs3gw mirror compare {region}"
                yield declared.MIRROR_ACCESS_DIFFERS.finding(
                    advice=detail, buttons=[OPEN_MIRRORS], about=region
                )
            case Kind.OLDER_TERMS:
                yield declared.MIRROR_TERMS_OLD.finding(buttons=[OPEN_MIRRORS], about=region)
            case Kind.UNKNOWN_THERE:
                detail = f"It may have lost its data. {refill_advice(behind=region, ahead=own)}"
                yield declared.MIRROR_FORGOTTEN.finding(
                    advice=detail, buttons=[OPEN_MIRRORS], about=region
                )


def _catch_up_findings(notice: Notice, *, behind: str, ahead: str) -> Iterator[Finding]:
    if notice.count:
        number = f"{notice.count:,}"
        if notice.count >= LOST_COUNT_MAX:
            number = f"at least {number}"
        objects = "object" if notice.count == 1 else "objects"
        headline = f"{behind} has lost the last change of {number} {objects}"
        is_cut = len(notice.buckets) >= LOST_BUCKETS_MAX or notice.count >= LOST_COUNT_MAX
        names = ", ".join(notice.buckets)
        if is_cut:
            names += " and perhaps others"
        where = f" Buckets: {names}." if notice.buckets else ""
        detail = (
            f"They were written or deleted after the backup from which {behind} was restored."
            f"{where} Upgrade all nodes of both regions; {ahead} then sends them back."
        )
        yield declared.WRITES_LOST.finding(
            headline, advice=detail, buttons=[OPEN_MIRRORS], about=behind, value=notice.count
        )
    if not notice.is_sent:
        detail = f"{ahead} sends what it lacks."
        yield declared.MIRROR_CATCHING_UP.finding(
            f"{behind} {notice.cause}, and is catching up", detail, [OPEN_MIRRORS], about=behind
        )

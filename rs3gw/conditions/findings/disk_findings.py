"""The overview's findings about the disks of all nodes."""

from collections.abc import Iterator
from dataclasses import replace

from cluster import selectors as cluster
from replication.repair.core.disk_advice import PARTLY_READABLE, DiskProblem
from replication.repair.healing import disk_reports
from replication.repair.healing.disk_reports import DATA_DIRECTORY_FULL, SHARED
from replication.repair.protection import first_goal
from rs3gw.bodies import body_holders, region_bodies
from rs3gw.common.units import format_duration
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.disks import unknown_files

_STATES = {
    "full": "is full",
    "slow": "is slow",
    "read_only": "is read-only",
    "failing": "has errors",
    "hanging": "does not answer",
    "missing": "is missing",
    "refused": "is refused",
    "replaced": "was given up",
}


def failed_disk_counts() -> dict[str, int]:
    """Return how many disks of each node have failed."""
    problems = disk_reports.problems_by_node()
    return {node_id: sum(one["has_failed"] for one in own) for node_id, own in problems.items()}


def disk_findings() -> Iterator[Finding]:
    """Yield a finding for each problem that any node has reported about one of its disks."""
    for node_id, problems in disk_reports.problems_by_node().items():
        for problem in (one for one in problems if not one.get("is_being_read")):
            finding = _disk_finding(node_id, problem).found_by(node_id)
            yield replace(finding, buttons=[Button("Open disks", "admin:disks")])


def bare_disk_findings() -> Iterator[Finding]:
    """Say what is missing for the default protection, which the region otherwise sets itself."""
    if reason := first_goal.why_default_waits():
        yield declared.DISKS_UNPROTECTED.finding(
            detail=reason,
            buttons=[Button("Open protection", "admin:protection", permission="cluster.view_node")],
        )


def unknown_file_findings() -> Iterator[Finding]:
    if unknown_files.waiting().filter(may_be_interrupted=False).exists():
        yield declared.UNKNOWN_FILES.finding(
            buttons=[Button("Open unknown files", "admin:unknown_files")]
        )


def _disk_finding(node_id: str, disk: DiskProblem) -> Finding:
    """Return the finding for one reported problem of a node's disk or data directory."""
    path = disk["path"]
    if disk["kind"] == SHARED:
        detail = disk["problem"] or f"{path} fail and fill together."
        return declared.DISKS_SHARED.finding(detail=detail, about=path)
    if disk.get("may_fail"):
        detail = f"Its drive is {disk.get('drive')}. {disk['problem']}"
        return declared.DRIVE_MAY_FAIL.finding(detail=detail, about=path)
    if disk["kind"] == DATA_DIRECTORY_FULL:
        return declared.DISK_USED.finding(
            f"The data directory of {node_id} is more than {declared.DISK_FULL_PERCENT:.0f} % full",
            advice="It holds the index and small objects. Delete objects, or enlarge it.",
            value=declared.DISK_FULL_PERCENT,
        )
    headline = f"The disk {path} of {node_id} {_STATES.get(disk['kind'], 'has failed')}"
    if not disk["has_failed"]:
        return declared.DISK_LIMITED.finding(headline, disk["problem"], about=path)
    tone, headline, advice = _describe_failure(headline, disk)
    if (drive := disk.get("drive")) and disk["kind"] != DiskUse.REPLACED:
        advice = f"Its drive is {drive}. {advice}"
    return declared.DISK_FAILED.finding(headline, advice=advice, about=path, tone=tone)


def _describe_failure(headline: str, disk: DiskProblem) -> tuple[str, str, str]:
    """Return the tone, the headline and the advice for a failed disk, by the objects at risk."""
    count = disk["objects_at_risk"]
    if not count:
        # A count of zero does not prove that all objects are safe, because a recovered index does
        # not know what a missing disk had.
        return "warn", headline, disk["problem"]
    if _was_only_copy(disk):
        objects = "1 object is" if count == 1 else f"{count:,} objects are"
        detail = " ".join(filter(None, [disk["problem"], other_regions_text(), _repair_text(disk)]))
        return "bad", f"{headline}: {objects} unreadable here", detail
    objects = "1 object has" if count == 1 else f"{count:,} objects have"
    lack = "less protection" if body_holders.current_plan().protection else "fewer copies"
    return "bad", f"{headline}: {objects} {lack}", f"{disk['problem']} {_repair_text(disk)}"


def other_regions_text() -> str:
    """Return what paired regions do for unreadable objects; "" if there are none."""
    regions = " or ".join(region_bodies.partners())
    return regions and (
        f"Objects shared with {regions} are read from there and fetched back, while it answers."
    )


def _was_only_copy(disk: DiskProblem) -> bool:
    copies: int = min(cluster.quorum_size(), body_holders.replication_factor())
    if plan := body_holders.current_plan().protection:
        copies = plan.copies
    return copies <= 1 and disk["kind"] not in PARTLY_READABLE


def _repair_text(disk: DiskProblem) -> str:
    if disk["seconds_left"] is None:
        return disk["job_problem"] or "The node is looking for other copies of these objects."
    left = format_duration(max(1, disk["seconds_left"]))
    return f"Rebuilding its files takes about {left} more."

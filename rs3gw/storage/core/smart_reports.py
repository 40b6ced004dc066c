"""Reads from the output of `smartctl --json` whether a drive is about to fail."""

from collections.abc import Iterator
from typing import Any

# ATA attributes by their number, with the raw value from which they warn. Healthy drives replace a
# few sectors over the years, but have none that they cannot read.
_SECTOR_COUNTS = {
    5: (100, "reallocated sectors"),
    197: (1, "sectors that wait for reallocation"),
    198: (1, "uncorrectable sectors"),
}
# Some makers use those numbers for other things, and smartctl then gives them other names.
# A name must therefore say that something is wrong: `Read_Sectors_Tot_Ct` counts all sectors read.
_DEFECT_WORDS = ("Realloc", "Pending_Sector", "Uncorrect")
GROWN_DEFECTS_MIN = 100
WORN_OUT_PERCENT = 100


def warning_in(report: Any) -> str | None:
    """Return a sentence; "" for a healthy drive, and None if the report has no verdict."""
    try:
        if signs := list(_signs_of_failure(report)):
            return f"SMART reports {', '.join(signs)}."
        return "" if report["smart_status"]["passed"] else None
    except (AttributeError, KeyError, TypeError):
        return None


def _signs_of_failure(report: Any) -> Iterator[str]:
    if report.get("smart_status", {}).get("passed") is False:
        yield "a failed health check"
    for attribute in report.get("ata_smart_attributes", {}).get("table", ()):
        counts_defects = any(word in attribute.get("name", "") for word in _DEFECT_WORDS)
        if attribute["id"] in _SECTOR_COUNTS and counts_defects:
            count_min, what = _SECTOR_COUNTS[attribute["id"]]
            # Some drives keep other counters in the upper bytes.
            if (count := attribute["raw"]["value"] & 0xFFFF) >= count_min:
                yield f"{what} ({count})"
    if (count := report.get("scsi_grown_defect_list", 0)) >= GROWN_DEFECTS_MIN:
        yield f"grown defects ({count})"
    nvme = report.get("nvme_smart_health_information_log", {})
    if (count := nvme.get("media_errors", 0)) > 0:
        yield f"media errors ({count})"
    if (percent := nvme.get("percentage_used", 0)) >= WORN_OUT_PERCENT:
        yield f"{percent} % of its rated writes used"

"""Reads from the output of `smartctl --json` whether a drive is about to fail.

`smart_checks` runs smartctl, and passes the parsed output, the *report*, to `warning_in`. ATA, SCSI
and NVMe drives each fill in different keys of the report.
"""

from collections.abc import Iterator
from typing import Any

# An ATA drive reports numbered counters, its SMART attributes. This maps the IDs of three of them
# to the lowest count that gives a warning, and to the words for what is counted.
# Healthy drives replace a few sectors over the years, but have none that they cannot read.
_SECTOR_COUNTS = {
    5: (100, "reallocated sectors"),
    197: (1, "sectors that wait for reallocation"),
    198: (1, "uncorrectable sectors"),
}
# Some makers use those IDs for harmless counters, which smartctl gives other names, such as
# `Read_Sectors_Tot_Ct`. So an attribute counts only if its name contains one of these words.
_DEFECT_WORDS = ("Realloc", "Pending_Sector", "Uncorrect")
# A SCSI drive gets a warning once this many blocks have gone bad since it was made.
GROWN_DEFECTS_MIN = 100
# An NVMe drive gets a warning once it has used this percentage of the writes that it is rated for.
WORN_OUT_PERCENT = 100


def warning_in(report: Any) -> str | None:
    """Return a sentence that names the signs of failure in a report; "" for a healthy drive.

    None means that the drive's health is unknown: the report is malformed, or has neither signs of
    failure nor the result of the drive's own health check (`smart_status`).
    """
    try:
        if signs := list(_signs_of_failure(report)):
            return f"SMART reports {', '.join(signs)}."
        return "" if report["smart_status"]["passed"] else None
    except AttributeError, KeyError, TypeError:
        return None


def _signs_of_failure(report: Any) -> Iterator[str]:
    """Yield a phrase for each sign of failure, such as "media errors (3)"."""
    if report.get("smart_status", {}).get("passed") is False:
        yield "a failed health check"
    for attribute in report.get("ata_smart_attributes", {}).get("table", ()):
        counts_defects = any(word in attribute.get("name", "") for word in _DEFECT_WORDS)
        if attribute["id"] in _SECTOR_COUNTS and counts_defects:
            count_min, description = _SECTOR_COUNTS[attribute["id"]]
            # Use only the lowest 16 bits, because some drives keep other counters above them.
            sector_count = attribute["raw"]["value"] & 0xFFFF
            if sector_count >= count_min:
                yield f"{description} ({sector_count})"
    grown_defects = report.get("scsi_grown_defect_list", 0)
    if grown_defects >= GROWN_DEFECTS_MIN:
        yield f"grown defects ({grown_defects})"
    nvme = report.get("nvme_smart_health_information_log", {})
    media_errors = nvme.get("media_errors", 0)
    if media_errors > 0:
        yield f"media errors ({media_errors})"
    percent_used = nvme.get("percentage_used", 0)
    if percent_used >= WORN_OUT_PERCENT:
        yield f"{percent_used} % of its rated writes used"

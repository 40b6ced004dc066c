"""Formats the output of `rs3gw protection` and `rs3gw protection set`.

The "protection" of a region (a cluster) is the number of disks or nodes that may fail without the
loss of an object. The nodes achieve it with copies or with erasure coding. An object is in its
"final form" once it has exactly the copies or coded pieces that the setting asks for. A `Report` is
a decoded REST response, and `wanted` is its part that describes one setting and the space that this
setting needs.
"""

from collections.abc import Iterator

from rs3gw.command_line import disk_guides, shared_reports
from rs3gw.command_line.shared_reports import Report
from rs3gw.common.units import format_bytes, format_duration


def status(report: Report) -> Iterator[str]:
    """Yield the wanted and the actual protection, the space in use, and advice on failed disks."""
    wanted = report["wanted"]
    guide = report.get("guide")
    if "may_fail" in report:
        yield from shared_reports.answers(report)
    elif guide:
        yield f"{guide['headline']}."
    yield f"Wanted:   {_summary(wanted)}"
    yield f"Counted:  {' '.join(shared_reports.protection(report))}"
    if report.get("uncoded_bytes"):
        yield f"To code:  {format_bytes(report['uncoded_bytes'])}"
    yield from _space(wanted)
    if wanted["shortfall"]:
        yield wanted["shortfall"]
    yield from _held_back(wanted)
    yield from _not_covered(wanted)
    if not wanted["is_set"]:
        yield "This follows RS3GW_REPLICATION_FACTOR. `rs3gw protection set` changes it."
    if guide:
        yield from disk_guides.steps(guide)


def change(report: Report) -> Iterator[str]:
    """Yield the preview of a new setting: the old and new protection, space and duration."""
    yield f"Wanted:   {_summary(report['before'])}"
    if not report["is_change"]:
        yield "That is set already."
        yield from _held_back(report["before"])
        return
    yield f"Instead:  {_summary(report['after'])}"
    yield from _space(report["after"])
    if capacity_bytes := report["after"]["capacity_bytes"]:
        yield f"          Empty disks hold about {format_bytes(capacity_bytes)} of large objects."
    if report["written_bytes"]:
        yield (
            f"Time:     about {format_duration(report['estimated_seconds'])} to write "
            f"{format_bytes(report['written_bytes'])}, while the region runs."
        )
    yield from report["notes"]
    yield from _not_covered(report["after"])
    if report["is_lowering"]:
        yield "This lowers the protection: copies or pieces are deleted."


def progress(report: Report) -> str:
    """Return one line that says how much data is not in its final form yet."""
    if not report["is_counted"]:
        return "Counting what is stored."
    return (
        f"Left: {format_bytes(report['left_bytes'])} in {report['left_bodies']:,} of the objects."
    )


def _summary(wanted: Report) -> str:
    return f"{wanted['headline']}. {wanted['detail']}"


def _space(wanted: Report) -> Iterator[str]:
    """Yield how much disk space the objects take now, and will take in their final form."""
    stored = format_bytes(wanted["small_bytes"] + wanted["large_bytes"])
    used, final = format_bytes(wanted["used_bytes"]), format_bytes(wanted["final_bytes"])
    later = "" if used == final else f" now, and {final} in their final form"
    yield f"Space:    {stored} of objects take {used}{later}."
    if wanted["scheme"] and wanted["small_bytes"]:
        yield f"          {format_bytes(wanted['small_bytes'])} of them are too small to be coded."


def _held_back(wanted: Report) -> Iterator[str]:
    """Yield the reason why the setting is not being applied yet, if the node gives one."""
    if text := wanted.get("held_back"):
        yield f"Waiting:  {text}"


def _not_covered(wanted: Report) -> Iterator[str]:
    """Yield the list of what the setting does not protect, if there is anything."""
    if wanted["not_covered"]:
        yield "Not covered:"
        yield from (f"- {text}" for text in wanted["not_covered"])

"""Formats the output of the commands `rs3gw protection` and `rs3gw protection set`.

The "protection" of a region (a cluster) is the number of disks or nodes that may fail without the
loss of an object. An operator sets it, and the nodes achieve it with copies or with erasure coding.
An object is in its "final form" once it has exactly the copies or coded pieces that the setting
asks for.

A `Report` is a decoded REST response, or a part of one. A parameter named `wanted` is the part that
describes one setting and the space that it needs (`WantedProtection` on the server).
"""

from collections.abc import Iterator

from rs3gw.command_line import disk_guides, shared_reports
from rs3gw.command_line.shared_reports import Report
from rs3gw.common.units import format_bytes, format_duration


def status(report: Report) -> Iterator[str]:
    """Yield the wanted and the actual protection, the space in use, and advice on failed disks."""
    wanted = report["wanted"]
    # The guide has a headline on the state of the disks, and the steps that the operator should
    # take. It is None for a user who may not see the nodes.
    guide = report.get("guide")
    # These lines say how many disks and nodes may fail now, and how much room is left.
    yield from shared_reports.answers(report)
    yield f"Wanted:   {_summary(wanted)}"
    # "Counted" is the protection that the stored objects really have.
    actual_protection = " ".join(shared_reports.protection(report))
    yield f"Counted:  {actual_protection}"
    if report.get("uncoded_bytes"):
        # This much data of large objects is not yet in the code that the setting asks for.
        yield f"To code:  {format_bytes(report['uncoded_bytes'])}"
    yield from _space(wanted)
    if wanted["shortfall"]:
        # This is a sentence that says which disks or nodes must be added.
        yield wanted["shortfall"]
    yield from _held_back(wanted)
    yield from _not_covered(wanted)
    if not wanted["is_set"]:
        # Nobody has chosen a protection yet.
        yield "This follows RS3GW_REPLICATION_FACTOR. `rs3gw protection set` changes it."
    if guide:
        yield from disk_guides.steps(guide)


def change(report: Report) -> Iterator[str]:
    """Yield the preview that `protection set` prints: old and new setting, space and duration."""
    old_setting = report["before"]
    yield f"Wanted:   {_summary(old_setting)}"
    if not report["is_change"]:
        yield "That is set already."
        yield from _held_back(old_setting)
        return
    new_setting = report["after"]
    yield f"Instead:  {_summary(new_setting)}"
    yield from _space(new_setting)
    if capacity_bytes := new_setting["capacity_bytes"]:
        yield f"          Empty disks hold about {format_bytes(capacity_bytes)} of large objects."
    if report["written_bytes"]:
        # This is an estimate of how much the change will have to write.
        yield (
            f"Time:     about {format_duration(report['estimated_seconds'])} to write "
            f"{format_bytes(report['written_bytes'])}, while the region runs."
        )
    yield from report["notes"]
    yield from _not_covered(new_setting)
    if report["is_lowering"]:
        yield "This lowers the protection: copies or pieces are deleted."


def progress(report: Report) -> str:
    """Return the line for `protection set --wait`: how much data is not in its final form yet."""
    if not report["is_counted"]:
        return "Counting what is stored."
    return (
        f"Left: {format_bytes(report['left_bytes'])} in {report['left_bodies']:,} of the objects."
    )


def _summary(wanted: Report) -> str:
    """Return one line that says what may fail under a setting, and how objects are stored."""
    return f"{wanted['headline']}. {wanted['detail']}"


def _space(wanted: Report) -> Iterator[str]:
    """Yield how much disk space the objects take now, and will take in their final form."""
    # Small objects are always kept as copies, and only large ones can be erasure-coded.
    # `object_size` counts each object once. `used` and `final` include all copies and pieces.
    object_size = format_bytes(wanted["small_bytes"] + wanted["large_bytes"])
    used, final = format_bytes(wanted["used_bytes"]), format_bytes(wanted["final_bytes"])
    later = "" if used == final else f" now, and {final} in their final form"
    yield f"Space:    {object_size} of objects take {used}{later}."
    # The scheme is the numbers of data and parity pieces, such as "4+2", or "" for copies.
    is_erasure_coded = bool(wanted["scheme"])
    if is_erasure_coded and wanted["small_bytes"]:
        yield f"          {format_bytes(wanted['small_bytes'])} of them are too small to be coded."


def _held_back(wanted: Report) -> Iterator[str]:
    """Yield the node's message about a change that has to wait for free space, if any."""
    if text := wanted.get("held_back"):
        yield f"Waiting:  {text}"


def _not_covered(wanted: Report) -> Iterator[str]:
    """Yield the list of what the setting does not protect, if there is anything."""
    if wanted["not_covered"]:
        yield "Not covered:"
        yield from (f"- {text}" for text in wanted["not_covered"])

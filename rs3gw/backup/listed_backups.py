"""What the names of a destination's files say about its backups, without a key."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache

from rs3gw.backup.core.backup_names import SUFFIX
from rs3gw.backup.core.region_format import HEAD_SUFFIX, HeadName, pack_folder
from rs3gw.backup.destinations import Destination
from rs3gw.backup.packs.pack_store import PACK_SUFFIX
from rs3gw.backup.region import finding
from rs3gw.backup_status.core.backup_lines import line_of
from rs3gw.common.connection_errors import printable
from rs3gw.common.units import format_bytes


@dataclass(frozen=True, slots=True, kw_only=True)
class Listed:
    """`packs` is the folder that has the contents of a region's backup."""

    file: str
    size_bytes: int
    instance: str
    packs: str
    is_deleted: bool
    problem: str


def backups_in(destination: Destination, place: str) -> list[Listed]:
    @cache
    def problem_of(folder: str) -> str:
        if not folder:
            return "it opens only under the name that it was written with"
        if any(name.endswith(PACK_SUFFIX) for name, _ in destination.walk(folder)) or any(
            name.endswith(PACK_SUFFIX) for name in destination.deleted_sizes(folder)
        ):
            return ""
        return f"its packs are missing. Copy the folder {folder} too"

    found, there = [], destination.sizes()
    for name, size_bytes in sorted(finding.readable_files(destination).items()):
        if name.endswith((SUFFIX, HEAD_SUFFIX)):
            packs = "".join(pack_folder(n.schedule_id, n.key_id) for n in HeadName.among([name]))
            one = Listed(
                file=f"{place}/{name}",
                size_bytes=size_bytes,
                instance=line_of(name),
                packs=packs,
                is_deleted=name not in there,
                problem=problem_of(packs) if name.endswith(HEAD_SUFFIX) else "",
            )
            found.append(one)
    return found


def lines(backups: list[Listed]) -> Iterator[str]:
    has_lines = any(one.instance for one in backups)
    for one in backups:
        facts = [
            f"the whole region, with {one.packs}" if one.packs else format_bytes(one.size_bytes)
        ]
        facts += [finding.made_by(one.file)] * has_lines
        facts += ["behind a delete marker"] * one.is_deleted
        text = f"cannot be restored: {one.problem}" if one.problem else ", ".join(facts)
        yield f"{printable(one.file)}  {text}"

"""Lists the backups at a destination, a folder or an S3 bucket, for `rs3gw backup list`.

There are two kinds of backups. A node's backup is a single file. A region's backup is a small file,
its head, whose contents lie in pack files in a folder beside the head.

The names of the files are enough for the list. With the backup key, the list also shows which
backups began while a bucket was being imported from another store, and so are incomplete.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cache

from rs3gw.backup.core import unfinished_imports
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.core.backup_names import SUFFIX
from rs3gw.backup.core.region_format import HEAD_SUFFIX, HeadName, pack_folder
from rs3gw.backup.destinations import Destination
from rs3gw.backup.packs.pack_store import PACK_SUFFIX
from rs3gw.backup.region import finding
from rs3gw.backup_status.core import import_notices
from rs3gw.backup_status.core.backup_lines import line_of
from rs3gw.common.connection_errors import printable
from rs3gw.common.units import format_bytes


@dataclass(frozen=True, slots=True, kw_only=True)
class Listed:
    """A backup at a destination.

    Attributes:
        instance: The ID of the installation that has made the backup, from the file's name.
        packs: The folder that has the contents of a region's backup; "" for a node's backup.
        is_deleted: Whether the file is hidden by a delete marker in a versioned bucket.
        problem: Why the backup cannot be restored; "" if the names show no problem.
        importing_buckets: The buckets that lack objects which an import had not copied yet; None
            unless the backup was opened with its key.
    """

    file: str
    size_bytes: int
    instance: str
    packs: str
    is_deleted: bool
    problem: str
    importing_buckets: list[str] | None = None


def backups_in(destination: Destination, place: str) -> list[Listed]:
    """Return the backups at a destination, sorted by name. `place` is its path or URL to show."""

    @cache
    def problem_of(folder: str) -> str:
        """Return why a head with this folder of packs cannot be restored, or ""."""
        if not folder:
            return "it opens only under the name that it was written with"
        if any(name.endswith(PACK_SUFFIX) for name, _ in destination.walk(folder)) or any(
            name.endswith(PACK_SUFFIX) for name in destination.deleted_sizes(folder)
        ):
            return ""
        return f"its packs are missing. Copy the folder {folder} too"

    backups, present = [], destination.sizes()
    for name, size_bytes in sorted(finding.readable_files(destination).items()):
        if name.endswith((SUFFIX, HEAD_SUFFIX)):
            packs = "".join(pack_folder(n.schedule_id, n.key_id) for n in HeadName.among([name]))
            backup = Listed(
                file=f"{place}/{name}",
                size_bytes=size_bytes,
                instance=line_of(name),
                packs=packs,
                is_deleted=name not in present,
                problem=problem_of(packs) if name.endswith(HEAD_SUFFIX) else "",
            )
            backups.append(backup)
    return backups


def with_imports(backup: Listed, location: finding.Location) -> Listed:
    """Open a listed backup, and return the entry with `importing_buckets` filled in.

    If the backup cannot be opened, the entry is returned unchanged.
    """
    try:
        found = finding.by_name(location, backup.file.rpartition("/")[2])
        manifest = finding.with_imports(location, found).manifest
    except BackupError:
        return backup
    return replace(backup, importing_buckets=unfinished_imports.buckets_in(manifest))


def lines(backups: list[Listed]) -> Iterator[str]:
    """Yield one line of text for each backup, and a second line if the backup is incomplete."""
    names_instances = any(backup.instance for backup in backups)
    for backup in backups:
        facts = [
            f"the whole region, with {backup.packs}"
            if backup.packs
            else format_bytes(backup.size_bytes)
        ]
        if names_instances:
            facts.append(finding.made_by(backup.file))
        if backup.is_deleted:
            facts.append("behind a delete marker")
        text = f"cannot be restored: {backup.problem}" if backup.problem else ", ".join(facts)
        yield f"{printable(backup.file)}  {text}"
        if backup.importing_buckets:
            yield f"  {import_notices.describe(backup.importing_buckets)}"

"""Finds the backups at a destination that a key opens, and chooses one by its time."""

import logging
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import IO, Any

from rs3gw.backup import chunk_reader, services
from rs3gw.backup.backup_encryption import BackupKey, WrongKey
from rs3gw.backup.core import unfinished_imports
from rs3gw.backup.core.backup_format import BackupError, DamagedFile
from rs3gw.backup.core.backup_names import NAME_ONE, SUFFIX, Series
from rs3gw.backup.core.region_format import HeadName, newest_first
from rs3gw.backup.destinations import Destination
from rs3gw.backup.packs.pack_store import Store, key_id
from rs3gw.backup.region.stored_backup import RegionBackup
from rs3gw.backup_status.core import backup_lines, import_notices
from rs3gw.backup_status.core.backup_lines import line_of, time_of
from rs3gw.backup_status.core.backup_plans import Plan
from rs3gw.common import clock
from rs3gw.common.units import format_bytes

logger = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True, repr=False)
class Location:
    """A destination, and all that it takes to read the backups there."""

    plan: Plan
    destination: Destination
    key: BackupKey
    secret_key: str = ""

    def open(self, file: str) -> IO[bytes]:
        return chunk_reader.as_file(self.destination.read(file))


@dataclass(frozen=True, slots=True, repr=False)
class Found:
    """A backup of a region, or without `of_region` the file of a node."""

    file: str
    manifest: Mapping[str, Any]
    of_region: RegionBackup | None = None

    @property
    def made_at(self) -> datetime:
        return datetime.fromisoformat(self.manifest["created_at"])


def by_name(location: Location, file: str) -> Found:
    for name in HeadName.among([file]):
        key = _key_of(name, location.key)
        if key is None:
            raise WrongKey(f"The key is wrong: {file} was made with another one.")
        backup = RegionBackup(Store(location.destination, key.secret, name.schedule_id), name)
        return Found(file, backup.head.manifest, backup)
    with location.open(file) as stream:
        return Found(file, services.read_manifest(stream, location.key))


def with_imports(location: Location, found: Found) -> Found:
    """Return a found backup with the unfinished imports named in its manifest.

    For a backup from a release before 0.6.0, this reads the imports from the backup's index.
    """
    if found.of_region:
        found.of_region.find_imports()
        return replace(found, manifest=found.of_region.head.manifest)
    with location.open(found.file) as stream:
        return replace(found, manifest=services.read_manifest_with_imports(stream, location.key))


def newest(location: Location, at: datetime | None = None, region: str = "") -> Found:
    """Return the newest backup up to a time. One with objects goes before any without."""
    files, where = readable_files(location.destination), location.plan.destination
    heads = newest_first(HeadName.among(files), clock.utcnow())[::-1]
    opened, of_nodes = [n for n in heads if _key_of(n, location.key)], list(node_files(location))
    if not opened and not of_nodes:
        if heads or any(file.endswith(SUFFIX) for file in files):
            raise WrongKey(f"The key is wrong, or no backup in {where} can be read.")
        raise BackupError(f"There are no backups in {where}.")
    last = {name.schedule_id: str(name) for name in opened if not at or name.made_at <= at}
    try:
        found = [by_name(location, file) for file in last.values()]
    except DamagedFile as error:
        raise BackupError(f"{error.message} Choose an earlier backup with --at.") from None
    found += [one for one in of_nodes if not at or one.made_at <= at]
    if not found:
        first = min([name.made_at for name in opened] + [one.made_at for one in of_nodes])
        raise BackupError(f"The oldest backup in {where} is from {first:%F %T} UTC.")
    regions = sorted({one.manifest["region"] for one in found})
    if region not in regions and (region or len(regions) > 1):
        raise BackupError(f"{where} has backups of {', '.join(regions)}. Choose one with --region.")
    chosen = (one for one in found if region in ("", one.manifest["region"]))
    best = max(chosen, key=lambda one: (one.manifest["has_bodies"], one.made_at))
    _require_one_line(where, best, files, at or clock.utcnow() + timedelta(days=1))
    if best.of_region and best.of_region.head.absent_nodes:
        _refuse_to_guess(where, best.of_region)
    return best


def readable_files(destination: Destination) -> dict[str, int]:
    """Return the files at the top, and the backups behind delete markers that have not expired.

    A backup expires only after a newer one of its line was made.
    """
    files = destination.sizes()
    last = {_series(name): name for name in sorted(files)}
    deleted = destination.deleted_sizes().items()
    return files | {name: size for name, size in deleted if name > last.get(_series(name), "")}


def _series(name: str) -> str:
    """Return what the names of a line's backups have in common, whatever their key."""
    for head in HeadName.among([name]):
        return f"{head.schedule_id} {head.line}"
    return re.sub(backup_lines.TIME_PATTERN, "", name)


def _require_one_line(where: str, best: Found, files: Iterable[str], at: datetime) -> None:
    """Refuse to choose, unless the newest backup's instance has replaced all the others."""
    own = line_of(best.file)
    if best.of_region:
        schedule_id = best.of_region.name.schedule_id
        names = [str(one) for one in HeadName.among(files) if one.schedule_id == schedule_id]
        ends = best.manifest.get("ended_lines", {})
    else:
        # The file of a node does not say. A line that ended before this one began was replaced.
        names = Series.beside(best.file, files)
        begun = min((time_of(name) for name in names if line_of(name) == own), default=0)
        ends = {line_of(name): begun for name in names if own}
    names = [name for name in names if time_of(name) <= at.timestamp()]
    if others := backup_lines.rivals(names, own, ends, 0):
        raise BackupError(
            f"{where} has backups from several instances of the region, which ran apart. Each may "
            f"have objects that the others lack. {NAME_ONE}"
            + "".join(f"\n  {where}/{name}  {made_by(name)}" for name in (*others, best.file))
        )


def made_by(name: str) -> str:
    return f"by {backup_lines.describe(line_of(name))}"


def _refuse_to_guess(where: str, last: RegionBackup) -> None:
    before = next((one for one in last.store.intact_heads() if one[0] < last.name), None)
    if before and before[1].was_apart_from(last.head):
        both = before, (last.name, last.head)
        raise BackupError(
            f"The last two backups are from nodes that did not reach each other. {NAME_ONE}"
            + "".join(f"\n  {where}/{n}  without {', '.join(h.absent_nodes)}" for n, h in both)
        )


def describe(location: Location, found: Found) -> dict[str, Any]:
    """Return what `rs3gw setup` needs of a backup, and tells the operator."""
    return {
        "file": f"{location.plan.destination}/{found.file}",
        "region": found.manifest["region"],
        "node_id": found.manifest["node_id"],
        "body_bytes": found.of_region.head.totals.body_bytes if found.of_region else 0,
        "description": " ".join(_sentences(location, found)),
    }


def _sentences(location: Location, found: Found) -> Iterator[str]:
    manifest = found.manifest
    yield f"Found a backup of {manifest['region']} from {found.made_at:%F %T} UTC."
    if line_of(found.file):
        yield f"It was made {made_by(found.file)}."
    if importing := unfinished_imports.buckets_in(manifest):
        yield import_notices.with_advice(importing, import_notices.AFTER_RESTORE)
    if found.of_region is None:
        yield f"It is the file of {manifest['node_id']}; the files beside it add their objects."
        return
    size = format_bytes(found.of_region.head.totals.body_bytes)
    yield f"It has {size} of objects, from {', '.join(manifest['nodes'])}."
    if manifest["absent_nodes"]:
        yield f"It lacks any changes that only {', '.join(manifest['absent_nodes'])} had."
    if found.of_region.head.totals.damaged:
        yield "It is incomplete; --at chooses an earlier one."
    if _has_newer_of_other_key(location, found.of_region.name):
        yield "There are newer backups, but they need another key."
        yield "So this backup key was replaced, and the schedule will wait until you give it a key."


def _has_newer_of_other_key(location: Location, own: HeadName) -> bool:
    return any(
        name.schedule_id == own.schedule_id and name.key_id != own.key_id and name > own
        for name in HeadName.among(location.destination.sizes())
    )


def node_files(location: Location) -> Iterator[Found]:
    for file in readable_files(location.destination):
        if file.endswith(SUFFIX):
            try:
                yield by_name(location, file)
            except WrongKey:
                continue
            except BackupError as error:
                logger.warning("%s is left out: %s", file, error.message)


def with_exact_key(location: Location, found: Found) -> Location:
    """Return the location with the key that made a region's backup, however it was pasted."""
    key = _key_of(found.of_region.name, location.key) if found.of_region else None
    return replace(location, key=key or location.key)


def _key_of(name: HeadName, given: BackupKey) -> BackupKey | None:
    keys = given.candidates()
    return next((key for key in keys if name.key_id == key_id(key.secret, name.schedule_id)), None)

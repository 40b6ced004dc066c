"""Finds the drives of a stopped MinIO, and reads the versions of a key from them.

This lets rs3gw import objects straight from MinIO's files. `open_volume` examines the given
folders, and returns a `Volume`, which is all the drives of one MinIO together. `Volume.versions`
then looks up a key.

MinIO lays out its data as follows:

- A drive is a folder, usually a mounted disk. A drive is "healing" while MinIO fills it after a
  replacement.
- Drives are grouped into "erasure sets", and each key is spread over all drives of one set. A
  "pool" is a group of sets that were added together.
- Each drive's `.minio.sys/format.json` has the drive's own id, and the ids of all drives in its
  pool, set by set.
- On each drive of its set, a key is the folder `BUCKET/KEY`. The file `xl.meta` in that folder has
  a "record" for each version. `agreed_versions` decides which versions exist if the drives differ.

`open_volume` and `Volume.versions` read through `drive_reads`, which sets a time limit and gives
None for a drive that hangs.
"""

import json
import os
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from rs3gw.common.environment import minio_drives
from rs3gw.common.environment.minio_drives import SYSTEM_FOLDER
from rs3gw.common.errors import Rs3gwError
from rs3gw.importing.core import xl_meta
from rs3gw.importing.drives import drive_reads
from rs3gw.importing.drives.core import agreed_versions
from rs3gw.importing.drives.core.agreed_versions import Copy, Held
from rs3gw.importing.drives.core.sealed_data import MasterKey

# How much of an `xl.meta` is read at first. The list of versions usually fits into this, and the
# data of small objects that follows the list need not be read.
FIRST_READ_BYTES = 4096
# The values of `format` in `format.json` that can be read: for several drives, and for a single
# one.
_FORMATS = ("xl", "xl-single")
# All fields of `format.json`, with their known values; None allows any. `xl.` marks the inner ones.
_KNOWN_FIELDS = {
    "version": ("1",),
    "format": _FORMATS,
    "id": None,
    "xl": None,
    "xl.version": ("3",),
    "xl.this": None,
    "xl.sets": None,
    "xl.distributionAlgo": ("CRCMOD", "SIPMOD", "SIPMOD+PARITY"),
}
# MinIO keeps this file on a drive that it is filling after the drive was replaced.
_HEALING_FILE = f"{SYSTEM_FOLDER}/buckets/.healing.bin"
# The reason that `Volume.absent` gives for a drive that hangs.
NO_ANSWER = "it does not answer"
# An erasure set, as the folder of each of its drives in MinIO's order; "" for a missing drive.
DriveSet = tuple[str, ...]


class VolumeUnusable(Rs3gwError):
    """MinIO's drives cannot be imported as they are; the message says why."""


class _Healing(msgspec.Struct):
    """The progress of a drive's healing, as MinIO records it in `_HEALING_FILE`.

    A MinIO from before 2025 deletes the file when the healing ends, so a missing file also means
    that the drive is not healing.
    """

    is_finished: bool = msgspec.field(name="Finished", default=False)
    failed_objects: int = msgspec.field(name="ItemsFailed", default=0)


class Found(NamedTuple):
    """A version of a key, and where to read it.

    Attributes:
        held: The version (`held.version`), and its record on each drive that has the version
            (`held.records`, by the drive's position in the set).
        drives: The drives of the version's erasure set.
        folders: The key's folder on each of these drives.
        files: The whole `xl.meta` of each drive, or b"" where it could not be read.
    """

    held: Held
    drives: DriveSet
    folders: Sequence[str]
    files: Sequence[bytes]


@dataclass(frozen=True, slots=True)
class Volume:
    """The drives of one MinIO.

    Attributes:
        sets: The erasure sets. Each key is stored in one of them.
        pools: The number of pools of which at least one drive was found. `sets` has no trace of a
            pool that is missing entirely, so `volume_survey` compares this number with MinIO's own
            list of pools.
        absent: Maps each folder that was named as a drive, but cannot be used, to the reason. Such
            a drive is *missing* ("") in its set, and so is a drive that was not named at all.
        healing: The replaced drives that MinIO had not finished filling. A version that a healing
            drive lacks may still exist.
        master_key: The secret that decrypts MinIO's encrypted objects and settings, if it is set.
    """

    sets: Sequence[DriveSet]
    pools: int
    absent: dict[str, str]
    healing: frozenset[str]
    master_key: MasterKey | None = field(repr=False)

    @property
    def drives(self) -> list[str]:
        """The folders of all drives that are present."""
        return [drive for drives in self.sets for drive in drives if drive]

    @property
    def is_whole(self) -> bool:
        """Whether all drives are present, and no drive is healing."""
        return not self.healing and all(all(drives) for drives in self.sets)

    @property
    def may_hide_objects(self) -> bool:
        """Whether the missing drives may hold objects of which the other drives have no trace.

        MinIO acknowledges a write once more than half of a set's drives have it. So an object can
        be invisible if more than half of a set's drives are missing or healing. A set in which no
        drive is missing does not count, however many of its drives are healing.
        """
        for drives in self.sets:
            missing, healing = drives.count(""), len(self.healing_places(drives))
            if missing and 2 * (missing + healing) > len(drives):
                return True
        return False

    def healing_places(self, drives: DriveSet) -> list[int]:
        """Return the positions of the healing drives within an erasure set."""
        return [place for place, drive in enumerate(drives) if drive in self.healing]

    def without_hanging(self, hanging: Collection[str]) -> Volume:
        """Return a copy of the volume in which the hanging drives count as missing."""
        sets = [
            tuple("" if drive in hanging else drive for drive in drives) for drives in self.sets
        ]
        return replace(self, sets=sets, absent=self.absent | dict.fromkeys(hanging, NO_ANSWER))

    def versions(self, bucket: str, key: str) -> dict[str, Found]:
        """Return the versions of a key by their ids; the result is empty if the key is absent.

        A version that is on too few drives to be read is left out without an error, as long as
        another version of the key can be read from the same erasure set.

        Raises:
            ValueError: Some erasure set may have the key, but has no readable version of it. This
                is raised even if another set has the key.
        """
        found: dict[str, Found] = {}
        # The key may be in any erasure set, so every set is searched.
        for drives in self.sets:
            path = f"{bucket}/{xl_meta.folder_of(key)}"
            folders = [f"{drive}/{path}" if drive else "" for drive in drives]
            reads = [partial(_read_file, folder) for folder in folders]
            files = drive_reads.read_all(list(zip(drives, reads, strict=True)))
            # Each copy is one drive's list of the key's records, or None if that is unreadable.
            copies = list(map(_parse_copy, files))
            agreement = agreed_versions.agree(copies, self.healing_places(drives))
            # `agreement.versions` can be read. `agreement.doubtful` has the versions that may
            # exist, but are on too few drives to be read.
            are_most_drives_unreadable = agreed_versions.is_unknown(copies)
            key_may_exist = bool(agreement.doubtful) or are_most_drives_unreadable
            if key_may_exist and not agreement.versions:
                raise ValueError("it is damaged or in an older format on too many drives")
            contents = [file or b"" for file in files]
            for held in agreement.versions:
                # While MinIO moves a key to another pool, both pools have it. The later write wins.
                version = held.version
                other = found.get(version.version_id)
                if other is None or other.held.version.modified_ns < version.modified_ns:
                    found[version.version_id] = Found(held, drives, folders, contents)
        return found


def open_volume(folders: Sequence[str]) -> Volume:
    """Read the `format.json` in each folder, and arrange the drives into their erasure sets.

    A folder that cannot be read is listed in `Volume.absent`.

    Raises:
        VolumeUnusable: The drives have an older or unknown format or belong to several MinIOs, or
            the master key is malformed.
    """
    # A layout identifies a pool: it is the pool's drive ids, set by set, from `format.json`.
    # `layouts` maps each layout to {drive id: folder} for the pool's drives that were found.
    # `deployments` collects MinIO's deployment ids, which differ between installations.
    layouts: dict[tuple[tuple[str, ...], ...], dict[str, str]] = {}
    deployments: set[str] = set()
    absent: dict[str, str] = {}
    healing: set[str] = set()
    for folder in folders:
        try:
            answer = drive_reads.call_on_drive(folder, partial(_read_drive, folder))
            if answer is None:
                absent[folder] = NO_ANSWER
                continue
            format_json, is_healing = answer
            values = json.loads(format_json)
            if values["format"] not in _FORMATS:
                raise VolumeUnusable(
                    f"{folder} has MinIO's older format {values['format']}, with plain files."
                )
            _require_known_format(folder, values)
            layout = tuple(tuple(map(str, ids)) for ids in values["xl"]["sets"])
            own_drive_id = str(values["xl"]["this"])
            layouts.setdefault(layout, {})[own_drive_id] = folder
            deployments.add(str(values["id"]))
            if is_healing:
                healing.add(folder)
        except OSError as error:
            absent[folder] = f"its format.json cannot be read: {error.strerror}"
        except ValueError, LookupError, TypeError:
            absent[folder] = "its format.json is damaged"
    if len(deployments) > 1:
        raise VolumeUnusable("These drives belong to several MinIOs. Name those of one.")
    sets = [
        tuple(folder_by_id.get(drive_id, "") for drive_id in ids)
        for layout, folder_by_id in layouts.items()
        for ids in layout
    ]
    return Volume(
        sets=sorted(sets),
        pools=len(layouts),
        absent=absent,
        healing=frozenset(healing),
        master_key=_master_key(),
    )


def _require_known_format(folder: str, values: Mapping[str, Any]) -> None:
    """Refuse the drive of a newer MinIO or a fork, which may name or place objects differently.

    A file that lacks a known field is damaged instead, and raises `KeyError`.
    """
    fields = {**values, **{f"xl.{name}": value for name, value in dict(values["xl"]).items()}}
    if missing := _KNOWN_FIELDS.keys() - fields.keys():
        raise KeyError(missing)
    unknown = [
        name if name not in _KNOWN_FIELDS else f"{name}={value}"
        for name, value in fields.items()
        if name not in _KNOWN_FIELDS or value not in (_KNOWN_FIELDS[name] or [value])
    ]
    if unknown:
        raise VolumeUnusable(
            f"The format.json of {folder} has what rs3gw does not know, and what may change the "
            f"names or places of objects: {', '.join(unknown)[:200]}."
        )


def _read_drive(drive: str) -> tuple[bytes, bool]:
    """Return a drive's `format.json`, and whether MinIO was still healing the drive.

    A drive also counts as healing if `_HEALING_FILE` is unreadable, or if MinIO has failed to heal
    some objects.
    """
    format_json = Path(drive, SYSTEM_FOLDER, "format.json").read_bytes()
    try:
        progress = msgspec.msgpack.decode(Path(drive, _HEALING_FILE).read_bytes(), type=_Healing)
    except FileNotFoundError:
        return format_json, False
    except OSError, ValueError, msgspec.DecodeError:
        return format_json, True
    return format_json, not progress.is_finished or progress.failed_objects > 0


def _master_key() -> MasterKey | None:
    """Return MinIO's master key from its environment variable, or None if that is not set."""
    text = minio_drives.variable(minio_drives.MASTER_KEY_VARIABLE)
    try:
        return MasterKey.parse(text) if text else None
    except ValueError:
        raise VolumeUnusable(
            f"{minio_drives.MASTER_KEY_VARIABLE} must be a name, a colon, and 32 bytes in base64."
        ) from None


def read_records(folder: str) -> list[xl_meta.Record]:
    """Return the records in the `xl.meta` of a key's folder on one drive.

    This reads little more than the list of versions, because the module `scan` calls it for every
    key. `Volume.versions` reads the whole file instead, including the data of small objects.

    Raises:
        OSError: The file is missing or cannot be read.
        BadFormat: The file cannot be decoded.
    """
    descriptor = os.open(f"{folder}/{xl_meta.FILE_NAME}", os.O_RDONLY)
    try:
        data = os.read(descriptor, FIRST_READ_BYTES)
        # The "index" is the list of versions, and the file's header tells where it ends.
        unread_bytes = xl_meta.index_end(data) - len(data)
        if unread_bytes > 0:
            data += os.read(descriptor, unread_bytes)
    finally:
        os.close(descriptor)
    return xl_meta.parse_records(data)


def _read_file(folder: str) -> bytes | None:
    """Return the `xl.meta` in a folder; b"" if the drive lacks it, None if the drive fails.

    `folder` is "" for a missing drive, which also gives None.
    """
    if not folder:
        return None
    try:
        return Path(folder, xl_meta.FILE_NAME).read_bytes()
    except FileNotFoundError, NotADirectoryError:
        return b""
    except OSError:
        return None


def _parse_copy(file: bytes | None) -> Copy:
    """Return the records in the content of an `xl.meta`, as `_read_file` returns that content.

    The result is [] if the drive lacks the key, and None if the file is unreadable or damaged.
    """
    if file is None:
        return None
    try:
        return xl_meta.parse_records(file) if file else []
    except xl_meta.BadFormat:
        return None

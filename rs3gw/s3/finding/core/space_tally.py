"""Adds up versions that arrive in key order, in constant memory."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from heapq import nlargest
from itertools import groupby
from operator import attrgetter, itemgetter

from rs3gw.storage.core.key_order import common_prefix

LARGEST = 20
# Key, size in bytes, whether it is the latest version, and whether it is a delete marker.
Version = tuple[str, int, bool, bool]


@dataclass(slots=True)
class SpaceUsed:
    """What a key or folder holds. `size_bytes` leaves out old versions."""

    key: str
    object_count: int = 0
    size_bytes: int = 0
    old_version_count: int = 0
    old_version_bytes: int = 0
    delete_marker_count: int = 0

    @property
    def total_bytes(self) -> int:
        return self.size_bytes + self.old_version_bytes

    def add(self, versions: Iterable[Version]) -> SpaceUsed:
        for _, size_bytes, is_latest, is_marker in versions:
            if is_marker:
                self.delete_marker_count += 1
            elif is_latest:
                self.object_count += 1
                self.size_bytes += size_bytes
            else:
                self.old_version_count += 1
                self.old_version_bytes += size_bytes
        return self


@dataclass(frozen=True, slots=True)
class LargeObject:
    key: str
    size_bytes: int


@dataclass(frozen=True, slots=True)
class OldVersions:
    key: str
    version_count: int
    size_bytes: int


@dataclass(slots=True)
class Tally:
    """The sums of the keys up to `last_key`. The key of `total` is their common prefix."""

    total: SpaceUsed
    last_key: str = ""
    # It may get more keys, so it does not compete with `folders` yet.
    last_folder: SpaceUsed | None = None
    folders: list[SpaceUsed] = field(default_factory=list)
    objects: list[LargeObject] = field(default_factory=list)
    old_versions: list[OldVersions] = field(default_factory=list)

    def add(self, versions: list[Version]) -> None:
        """Add all versions of one or more further keys."""
        self.total.add(versions)
        self.last_key = versions[-1][0]
        self._add_folders(versions)
        by_size: Callable[[LargeObject | OldVersions], int] = attrgetter("size_bytes")
        current = (one for one in versions if one[2] and not one[3])
        self.objects += [LargeObject(*one[:2]) for one in nlargest(LARGEST, current, itemgetter(1))]
        self.objects = nlargest(LARGEST, self.objects, by_size)
        old = (one for one in versions if not (one[2] or one[3]))
        for key, of_key in groupby(old, itemgetter(0)):
            sizes = [size_bytes for _, size_bytes, _, _ in of_key]
            self.old_versions.append(OldVersions(key, len(sizes), sum(sizes)))
        self.old_versions = nlargest(LARGEST, self.old_versions, by_size)

    def _add_folders(self, versions: list[Version]) -> None:
        prefix = self.total.key
        for folder, inside in groupby(versions, lambda one: common_prefix(one[0], prefix, "/")):
            if folder is None:
                continue
            if self.last_folder is None or self.last_folder.key != folder:
                self.folders += filter(None, [self.last_folder])
                self.last_folder = SpaceUsed(folder)
            self.last_folder.add(inside)
        self.folders = nlargest(LARGEST, self.folders, attrgetter("total_bytes"))

    def largest_folders(self) -> list[SpaceUsed]:
        folders = filter(None, [*self.folders, self.last_folder])
        return nlargest(LARGEST, folders, attrgetter("total_bytes"))

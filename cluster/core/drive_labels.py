"""Encodes and parses the label in which a node describes its machine and its physical drives.

Several nodes (server processes) of a region (a cluster) may run on one machine or use one drive,
and their copies of an object then fail together. To detect that, each node publishes a short text,
its "label", in the region's list of members. `member_drives` builds this node's label, and parses
the labels of the other nodes.

A "drive" is a physical device. A "disk" is a directory in which a node stores objects; directories
that share a drive count as one disk. The "data directory" has the node's database.

A label is a list of words, separated by spaces: the machine, the data directory, and then each
disk. Every word but the first has the form `file systems/drives`. For example, `Xk3f/9bQa,Lm0p` is
one file system on two drives. Each name in such a word is a short hash, and can be compared only
with names from the same machine.
"""

import base64
import hashlib
from collections.abc import Iterable
from dataclasses import dataclass
from functools import lru_cache

from cluster.core.membership import TEXT_CHARS_MAX

# The length of a machine's name, in base64 characters. It must be unique in the whole region.
_MACHINE_CHARS = 12
# The length of the name of a file system or drive. It must be unique only on one machine.
_PART_CHARS = 4
# The longest word of a label, in characters: twelve names and the separators between them. A longer
# word is cut off, so a disk on a large RAID names only its first drives.
_WORD_CHARS_MAX = 12 * (_PART_CHARS + 1) - 1


@dataclass(frozen=True, slots=True)
class Hardware:
    """The names of the file systems and the drives beneath a disk or a data directory."""

    file_systems: frozenset[str]
    drives: frozenset[str] = frozenset()

    @property
    def parts(self) -> frozenset[str]:
        """The names of all file systems and drives beneath the disk.

        Two disks of a machine fail together if they have one of these names in common.
        """
        return self.file_systems | self.drives


@dataclass(frozen=True, slots=True)
class NodeHardware:
    """The contents of a label: a node's machine, and the hardware of its directories.

    Attributes:
        machine: The result of `machine_name`.
        data_directory: The hardware beneath the node's data directory.
        disks: The hardware beneath each disk that works and has not been drained (emptied).
    """

    machine: str
    data_directory: Hardware
    disks: tuple[Hardware, ...]


def machine_name(boot_id: str) -> str:
    """Return the short name of the machine that has this kernel boot ID.

    All containers on a machine see the same boot ID, and so get the same name.
    """
    return _hash(boot_id, _MACHINE_CHARS)


def file_system_name(device: int) -> str:
    """Return the short name of the file system that has this device number (`st_dev`)."""
    return _hash(f"file system {device}", _PART_CHARS)


def drive_name(key: str) -> str:
    """Return the short name of a drive, given the text that identifies it (`Drive.key`)."""
    return _hash(f"drive {key}", _PART_CHARS)


def to_label(hardware: NodeHardware) -> str:
    """Encode a node's hardware as a label for the membership table.

    A label has at most `TEXT_CHARS_MAX` characters, which is enough for about 23 disks. The disks
    that do not fit are left out.
    """
    data_directory_word = _to_word(hardware.data_directory)[:_WORD_CHARS_MAX]
    disk_words = sorted(_to_word(disk)[:_WORD_CHARS_MAX] for disk in hardware.disks)
    label = f"{hardware.machine} {data_directory_word}"
    for word in disk_words:
        if len(label) + len(" ") + len(word) <= TEXT_CHARS_MAX:
            label = f"{label} {word}"
    return label


@lru_cache(maxsize=256)
def parse(label: str) -> NodeHardware | None:
    """Decode a label from `to_label`. Return None for fewer than two words, as in "" (no label)."""
    words = label.split()
    if len(words) < 2:
        return None
    machine, data_directory_word, *disk_words = words
    return NodeHardware(
        machine=machine,
        data_directory=_from_word(data_directory_word),
        disks=tuple(map(_from_word, disk_words)),
    )


def _to_word(hardware: Hardware) -> str:
    """Encode the hardware of one disk as `file systems/drives`."""
    return f"{_joined(hardware.file_systems)}/{_joined(hardware.drives)}"


def _from_word(word: str) -> Hardware:
    """Decode a word of the form `file systems/drives`."""
    file_systems, _, drives = word.partition("/")
    return Hardware(_names_in(file_systems), _names_in(drives))


def _joined(names: Iterable[str]) -> str:
    """Return the names in sorted order, separated by commas."""
    return ",".join(sorted(names))


def _names_in(text: str) -> frozenset[str]:
    """Return the names in a comma-separated text; an empty set for ""."""
    return frozenset(name for name in text.split(",") if name)


def _hash(text: str, chars: int) -> str:
    """Return the first `chars` characters of a text's SHA-256 in base64."""
    return base64.urlsafe_b64encode(hashlib.sha256(text.encode()).digest()).decode()[:chars]

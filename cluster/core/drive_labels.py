"""The label in which a node names its machine and its drives, so that members see what they share.

Its words are the machine, the data directory, and then each disk that fails on its own. All but
the first have the form `file systems/drives`, such as `Xk3f/9bQa,Lm0p`. Each name is a short hash,
and means something only on its machine.
"""

import base64
import hashlib
from collections.abc import Iterable
from dataclasses import dataclass
from functools import lru_cache

from cluster.core.membership import TEXT_CHARS_MAX

_MACHINE_CHARS = 12
_PART_CHARS = 4
# A disk that is a large RAID names only its first drives.
_WORD_CHARS_MAX = 12 * (_PART_CHARS + 1) - 1


@dataclass(frozen=True, slots=True)
class Hardware:
    """The names of the file systems and the drives beneath one disk."""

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
    """The machine of a node, and what its data directory and its working disks are on."""

    machine: str
    data_directory: Hardware
    disks: tuple[Hardware, ...]


def machine_name(boot_id: str) -> str:
    """Return the name of a machine. Its containers have the same boot ID, and so the same name."""
    return _hash(boot_id, _MACHINE_CHARS)


def file_system_name(device: int) -> str:
    return _hash(f"file system {device}", _PART_CHARS)


def drive_name(key: str) -> str:
    return _hash(f"drive {key}", _PART_CHARS)


def to_label(hardware: NodeHardware) -> str:
    """Encode a node's hardware as a label for the membership table.

    The label has room for about 23 disks, and leaves out the others.
    """
    label = f"{hardware.machine} {_to_word(hardware.data_directory)[:_WORD_CHARS_MAX]}"
    for word in sorted(_to_word(disk)[:_WORD_CHARS_MAX] for disk in hardware.disks):
        if len(label) + 1 + len(word) <= TEXT_CHARS_MAX:
            label = f"{label} {word}"
    return label


@lru_cache(maxsize=256)
def parse(label: str) -> NodeHardware | None:
    """Return None for a node that has no such label."""
    words = label.split()
    if len(words) < 2:
        return None
    disks = tuple(map(_from_word, words[2:]))
    return NodeHardware(words[0], _from_word(words[1]), disks)


def _to_word(hardware: Hardware) -> str:
    return f"{_joined(hardware.file_systems)}/{_joined(hardware.drives)}"


def _from_word(word: str) -> Hardware:
    file_systems, _, drives = word.partition("/")
    return Hardware(_names_in(file_systems), _names_in(drives))


def _joined(names: Iterable[str]) -> str:
    return ",".join(sorted(names))


def _names_in(text: str) -> frozenset[str]:
    return frozenset(filter(None, text.split(",")))


def _hash(text: str, chars: int) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(text.encode()).digest()).decode()[:chars]

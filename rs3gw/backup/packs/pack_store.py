"""The heads and packs that one schedule has written to a destination with one key."""

import secrets
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from itertools import islice

from rs3gw.backup.core import pack_format, region_format
from rs3gw.backup.core.backup_format import BackupError, DamagedFile
from rs3gw.backup.core.pack_format import PackCipher, PieceRow, Place, Table
from rs3gw.backup.core.region_format import Head, HeadName
from rs3gw.backup.destinations import UNFINISHED, Destination
from rs3gw.common import clock
from rs3gw.common.crypto.secretbox import derive_key

PACK_SUFFIX = ".pack"
USUAL_TABLE_BYTES = 16 * 1024
# To reach a name, a listing passes so many files before it begins again there.
SKIPPED_FILES_MAX = 200
PIECES_PER_READ = 4


class OtherBytesReadBack(BackupError):
    """The destination has changed a file that it had accepted."""


def key_id(secret: str, schedule_id: str) -> str:
    return derive_key(secret, f"backup-name/{schedule_id}")[:4].hex()


class Store:
    """Threads may share it. Each method raises `BackupError`."""

    def __init__(self, destination: Destination, secret: str, schedule_id: str) -> None:
        self.destination, self.schedule_id = destination, schedule_id
        self.key_id = key_id(secret, schedule_id)
        self.folder = region_format.pack_folder(schedule_id, self.key_id)
        # How the names of the packs in subfolders begin; they sort after all others.
        self.subfolders = f"{self.folder}t"
        self._head_key = derive_key(secret, f"backup-heads/{schedule_id}")
        self._pack_key = derive_key(secret, f"backup-packs/{schedule_id}")

    def name_at(self, moment: datetime, line: str = "") -> HeadName:
        return HeadName(moment.replace(microsecond=0), self.schedule_id, self.key_id, line)

    def heads(self, *, of_any_key: bool = False) -> list[HeadName]:
        """Return the backups of the schedule, the oldest first."""
        return [
            name
            for name in HeadName.among(self.destination.sizes())
            if name.schedule_id == self.schedule_id and (of_any_key or name.key_id == self.key_id)
        ]

    def head_sizes(self) -> dict[HeadName, int]:
        sizes, own = self.destination.sizes(), (self.schedule_id, self.key_id)
        return {n: sizes[str(n)] for n in HeadName.among(sizes) if (n.schedule_id, n.key_id) == own}

    def stamp_of(self, name: HeadName) -> bytes:
        return self._read(str(name), 0, region_format.STAMP_BYTES)

    def is_head_intact(self, name: HeadName) -> bool:
        with suppress(DamagedFile):
            region_format.decrypt_head(self.read_stored(str(name)), str(name), self._head_key)
            return True
        return False

    def read_head(self, name: HeadName) -> Head:
        stored = b"".join(self.destination.read(str(name)))
        return region_format.open_head(stored, str(name), self._head_key)

    def intact_heads(self) -> Iterator[tuple[HeadName, Head]]:
        """Yield the backups that open, the newest first."""
        for name in region_format.newest_first(self.heads(), clock.utcnow()):
            with suppress(DamagedFile):
                yield name, self.read_head(name)

    def write_head(self, name: HeadName, head: Head) -> None:
        self._put_and_check(str(name), self._sealed(name, head))

    def replace_head(self, name: HeadName, head: Head) -> None:
        """The old one may still be of use, so the destination must first keep a draft intact."""
        stored, draft = self._sealed(name, head), self.new_name(UNFINISHED)
        self._put_and_check(draft, stored)
        with suppress(BackupError):
            self.destination.delete(draft)
            self.destination.discard_unfinished(str(name))
        self.destination.put(str(name), stored)

    def files(self, suffix: str) -> list[str]:
        """Return the claims, or other files beside the packs."""
        return list(self.destination.sizes(self.folder, suffix))

    def walk(self, after: str = "") -> Iterator[tuple[str, int]]:
        """Yield the packs and the unfinished files with their sizes, by name."""
        found = self.destination.walk(self.folder, after)
        return (one for one in found if one[0].endswith((PACK_SUFFIX, UNFINISHED)))

    def sizes_of(self, names: Iterable[str]) -> Iterator[tuple[str, int | None]]:
        """Yield the size of each of these sorted files, or None. Neighbours share a listing."""
        files: Iterator[tuple[str, int]] = iter(())
        found: tuple[str, int] | None = "", 0
        for name in names:
            if found and found[0] < name:
                found = next((f for f in islice(files, SKIPPED_FILES_MAX) if f[0] >= name), None)
                if found is None:
                    files = self.walk(name[:-1])
                    found = next((one for one in files if one[0] >= name), None)
            yield name, found[1] if found and found[0] == name else None

    def is_behind_marker(self, pack: str) -> bool:
        """Return whether a deleted pack can still be read."""
        return pack in self.destination.deleted_sizes(pack)

    def new_pack_name(self, *, is_flat: bool) -> str:
        """A subfolder has the packs of 17 minutes, and its parent those of 50 days."""
        name = self.new_name(PACK_SUFFIX).removeprefix(self.folder)
        return self.folder + name if is_flat else f"{self.subfolders}{name[:4]}/{name[4:7]}/{name}"

    def is_older(self, name: str, moment: float) -> bool:
        return self.folder + name.rpartition("/")[2] < self.names_from(moment)

    def new_name(self, suffix: str) -> str:
        return f"{self.names_from(clock.now())}-{secrets.token_hex(12)}{suffix}"

    def names_from(self, moment: float) -> str:
        """Return a text that sorts before the names of all later files."""
        return f"{self.folder}{int(1000 * moment):012x}"

    def cipher(self, pack: str) -> PackCipher:
        return PackCipher(self._pack_key, pack)

    def write_pack(
        self, pack: str, pieces: list[PieceRow], contents: list[bytes], *, reads_back: bool
    ) -> tuple[Table, bytes]:
        """Write a pack; return its fingerprint too. It empties `contents`."""
        stored, table = self.cipher(pack).seal(pieces, contents)
        contents.clear()
        if reads_back:
            self._put_and_check(pack, stored)
        else:
            self.destination.put(pack, stored)
        return table, self.cipher(pack).fingerprint(stored)

    def read_stored(self, name: str) -> bytes:
        return self._read(name, 0, None)

    def read_table(self, pack: str) -> list[Place]:
        start = self._read(pack, 0, USUAL_TABLE_BYTES)
        if len(start) < (end := pack_format.table_end(start)):
            start = self._read(pack, 0, end)
        return self.cipher(pack).open_table(start)

    def read_pieces(self, places: Sequence[Place]) -> Iterator[bytes]:
        for group in pack_format.adjacent(places, PIECES_PER_READ):
            pack, start, _ = group[0]
            stored = self._read(pack, start, group[-1].end)
            cipher = self.cipher(pack)
            yield from (cipher.open_piece(place, stored, start) for place in group)

    def read_pack(self, pack: str) -> Iterator[tuple[Place, bytes | None]]:
        """Yield all pieces of a pack; None stands for a damaged one."""
        stored, cipher = self.read_stored(pack), self.cipher(pack)
        for place in cipher.open_table(stored):
            try:
                yield place, cipher.open_piece(place, stored)
            except DamagedFile:
                yield place, None

    def is_intact(self, pack: str) -> bool:
        try:
            return all(data is not None for _, data in self.read_pack(pack))
        except DamagedFile:
            return False

    def _sealed(self, name: HeadName, head: Head) -> bytes:
        nonce = secrets.token_bytes(region_format.NONCE_BYTES)
        return region_format.seal_head(head, str(name), self._head_key, nonce)

    def _read(self, name: str, start: int, end: int | None) -> bytes:
        return b"".join(self.destination.read(name, start, end))

    def _put_and_check(self, name: str, stored: bytes) -> None:
        self.destination.put(name, stored)
        offset, is_same = 0, True
        for chunk in self.destination.read(name):
            offset, is_same = offset + len(chunk), is_same and stored.startswith(chunk, offset)
        if not is_same or offset != len(stored):
            with suppress(BackupError):
                self.destination.delete(name)
            raise OtherBytesReadBack(
                f"{name} was written, but other bytes were read back. Check the destination's disk."
            )

"""The heads and packs that one schedule has written to a destination with one key."""

import secrets
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from datetime import datetime

from rs3gw.backup.core import pack_format, region_format
from rs3gw.backup.core.backup_format import BackupError, DamagedFile
from rs3gw.backup.core.pack_format import PackCipher, Piece, Place
from rs3gw.backup.core.region_format import Head, HeadName
from rs3gw.backup.destinations import UNFINISHED, Destination
from rs3gw.common import clock
from rs3gw.common.crypto.secretbox import derive_key

PACK_SUFFIX = ".pack"
USUAL_TABLE_BYTES = 64 * 1024
PIECES_PER_READ = 4


def key_id(secret: str, schedule_id: str) -> str:
    return derive_key(secret, f"backup-name/{schedule_id}")[:4].hex()


class Store:
    """Threads may share it. Each method raises `BackupError`."""

    def __init__(self, destination: Destination, secret: str, schedule_id: str) -> None:
        self.destination, self.schedule_id = destination, schedule_id
        self.key_id = key_id(secret, schedule_id)
        self.folder = region_format.pack_folder(schedule_id, self.key_id)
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

    def files(self, suffix: str = PACK_SUFFIX) -> dict[str, int]:
        """Return the sizes of the packs, or of other files beside them."""
        sizes = self.destination.sizes(self.folder)
        return {name: size for name, size in sizes.items() if name.endswith(suffix)}

    def deleted_packs(self, packs: Collection[str]) -> dict[str, int]:
        """Return the sizes of those that can still be read behind a delete marker."""
        sizes = self.destination.deleted_sizes(self.folder) if packs else {}
        return {name: sizes[name] for name in sizes.keys() & packs}

    def new_name(self, suffix: str) -> str:
        return f"{self.names_from(clock.now())}-{secrets.token_hex(12)}{suffix}"

    def names_from(self, moment: float) -> str:
        """Return a text that sorts before the names of all later files."""
        return f"{self.folder}{int(1000 * moment):012x}"

    def write_pack(self, pieces: list[tuple[Piece, bytes]]) -> list[Place]:
        """Write a new pack and read it back. It empties the list, to free its memory."""
        pack = self.new_name(PACK_SUFFIX)
        stored, places = PackCipher(self._pack_key, pack).seal(pieces)
        pieces.clear()
        self._put_and_check(pack, stored)
        return places

    def read_table(self, pack: str) -> list[Place]:
        start = self._read(pack, 0, USUAL_TABLE_BYTES)
        if len(start) < (end := pack_format.table_end(start)):
            start = self._read(pack, 0, end)
        return PackCipher(self._pack_key, pack).open_table(start)

    def read_pieces(self, places: Sequence[Place]) -> Iterator[bytes]:
        for group in pack_format.adjacent(places, PIECES_PER_READ):
            pack, start, _ = group[0]
            stored = self._read(pack, start, group[-1].end)
            cipher = PackCipher(self._pack_key, pack)
            yield from (cipher.open_piece(place, stored, start) for place in group)

    def read_pack(self, pack: str) -> Iterator[tuple[Place, bytes | None]]:
        """Yield all pieces of a pack; None stands for a damaged one."""
        stored, cipher = self._read(pack, 0, None), PackCipher(self._pack_key, pack)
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

    def intact_among(self, pack: str, places: Sequence[Place]) -> list[Place]:
        """Return the pieces of a pack that can be read without its table."""
        intact, cipher = [], PackCipher(self._pack_key, pack)
        with suppress(DamagedFile):
            stored = self._read(pack, 0, None)
            for place in places:
                with suppress(DamagedFile):
                    cipher.open_piece(place, stored)
                    intact.append(place)
        return intact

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
            raise BackupError(
                f"{name} was written, but other bytes were read back. Check the destination's disk."
            )

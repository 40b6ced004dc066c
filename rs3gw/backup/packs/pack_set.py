"""Collects the packs of a new backup: it uses intact ones again, and writes the rest."""

from collections.abc import Iterable
from contextlib import ExitStack, closing
from dataclasses import replace

from rs3gw.backup.core import stream_batches
from rs3gw.backup.core.backup_format import BackupError, DamagedFile
from rs3gw.backup.core.region_format import PACKS, Head, HeadName
from rs3gw.backup.packs import pack_lists
from rs3gw.backup.packs.index_blocks import IndexBlocks
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.backup.packs.known_heads import KnownHeads
from rs3gw.backup.packs.pack_claims import Claim, retired_packs
from rs3gw.backup.packs.packer import IS_SUSPECT, Lane, Packer

COMPACTED_PER_STEP = 64


class PackSet:
    """Check the store first. Change `blocks`, `settle`, pack the wanted bodies, `finish`, `commit`.

    Args:
        stack: Ends the claim and the threads.
        read_back_bytes: How much of the new packs to read back.

    Attributes:
        avoided: The packs that are bad or retired.
    """

    def __init__(
        self,
        inventory: Inventory,
        stack: ExitStack,
        *,
        owner: str,
        read_back_bytes: float = 0,
    ) -> None:
        self.inventory, self.catalog = inventory, inventory.catalog
        self._store, self._uses = inventory.store, inventory.catalog.uses
        self.claim = stack.enter_context(closing(Claim(inventory, owner)))
        self.claim.renew()
        self.packer = Packer(self._store, self.catalog, read_back_bytes=read_back_bytes)
        stack.callback(self.packer.close)
        self.blocks = IndexBlocks(self.catalog)
        self.avoided = retired_packs(self._store)
        KnownHeads(inventory).update()
        inventory.look_for_doubtful()
        if self.catalog.file.fact(IS_SUSPECT):
            self._read_packs_of_failed_attempts()
        self._give_up_bad_packs()
        self.settle()
        self.blocks.dissolve_lost()

    def go_on(self, size_bytes: int = 0) -> None:
        """Call this often; it may raise to stop the backup."""
        self.inventory.on_read(size_bytes)
        self.claim.renew()

    def settle(self) -> None:
        """Write what is packed. Afterwards, exactly the bodies that no pack has are wanted."""
        self.packer.flush()
        for _ in self._uses.settle(self.avoided):
            self.go_on()
        self.blocks.mark_wanted_twins()

    def finish(self, head: Head, compacted: Iterable[str] | None = None) -> Head:
        """Write the blocks, and return the head with them and with its packs.

        Args:
            compacted: The packs to replace by smaller ones; by default the mostly unused ones.
        """
        self.settle()
        lacking = self._uses.wanted_amount()
        self._compact(self._uses.mostly_unused_packs() if compacted is None else compacted)
        pack_lists.update(self.catalog.file, self.blocks)
        self.settle()
        for number, sha256, body in self.blocks.unsent_twins():
            self.go_on(len(body))
            self.packer.add_body(Lane(number), sha256, len(body), [body])
        self.packer.flush()
        self.blocks.forget_sent()
        self.settle()
        if self._uses.wanted_amount() != lacking:
            raise BackupError("A part of the backup was lost on its way. It is made again.")
        blocks = list(self.blocks.blocks())
        return replace(
            head,
            index=replace(head.index, blocks=[one for one in blocks if one.table != PACKS]),
            pack_lists=[one for one in blocks if one.table == PACKS],
            packs=pack_lists.unlisted(self.catalog.file),
        )

    def commit(self, name: HeadName, head: Head) -> tuple[int, int]:
        """Write a finished head; return the size of all its packs, and of the new ones."""
        self.claim.commit(name, head)
        self.catalog.file.set_fact(IS_SUSPECT, False)
        return self._uses.amounts().pack_bytes, self.packer.written_bytes

    def _read_packs_of_failed_attempts(self) -> None:
        for one in self.catalog.in_doubt():
            if one.is_whole:
                self.inventory.read_pack(one.name)
                self.claim.renew()

    def _give_up_bad_packs(self) -> None:
        bad = [one for one in self.catalog.in_doubt() if one.is_known and not one.is_whole]
        self.claim.retire({one.name for one in bad if one.size_bytes is not None} - self.avoided)
        self.avoided.update(one.name for one in bad)
        for pack in self.avoided:
            self._uses.release(pack)

    def _compact(self, names: Iterable[str]) -> None:
        """Copy the parts that are still in use out of these packs, into new packs.

        Packs are never merged, so that the two copies (twins) of a block stay in different packs.
        """
        for packs in stream_batches.by_count(names, COMPACTED_PER_STEP):
            with self.packer.replacing():
                for pack in packs:
                    self._copy_pieces(pack)
            self.avoided.update(packs)
            for pack in packs:
                self._uses.release(pack)
            self.settle()

    def _copy_pieces(self, pack: str) -> None:
        used = self._uses.used_offsets(pack)
        try:
            stored, cipher = self._store.read_stored(pack), self._store.cipher(pack)
            for place in cipher.open_table(stored):
                if place.offset in used:
                    self.packer.add_piece(Lane.LARGE, place.piece, cipher.open_piece(place, stored))
        except DamagedFile:
            # The next attempt stores its bodies again.
            self.claim.retire({pack})
            raise
        self.packer.end_pack(Lane.LARGE)
        self.go_on(len(stored))

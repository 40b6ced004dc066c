"""Collects the packs of a new backup: it uses intact older ones again, and writes the rest."""

import hashlib
import math
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import ExitStack, closing, suppress
from dataclasses import replace

from rs3gw.backup.core.backup_format import DamagedBackup, DamagedFile
from rs3gw.backup.core.region_format import Block, Head, HeadName, Twins, compress, decompress
from rs3gw.backup.packs import pack_reads
from rs3gw.backup.packs.pack_catalog import Catalog
from rs3gw.backup.packs.pack_claims import Claim, retired_packs
from rs3gw.backup.packs.pack_store import Store
from rs3gw.backup.packs.packer import Packer

# Of a pack that is used less, the rest is copied, so that the pack can expire.
USED_SHARE_MIN = 0.5
# A block gets a new base when its changes are larger.
CHANGES_SHARE_MAX = 0.25


class PackSet:
    """Call its methods in their order here.

    Args:
        stack: Ends the claim and the threads.
        between: Called often; it may raise to stop the backup.

    Attributes:
        damaged: The older packs that turned out to be missing or damaged.
    """

    def __init__(
        self,
        store: Store,
        catalog: Catalog,
        stack: ExitStack,
        *,
        owner: str,
        between: Callable[[], None] = lambda: None,
    ) -> None:
        self._store, self._catalog, self._between = store, catalog, between
        self._claim = stack.enter_context(closing(Claim(store, owner)))
        self._packers = [stack.enter_context(closing(Packer(store, catalog))) for _ in range(2)]
        self._avoided = retired_packs(store)
        self._previous = next((head for _, head in store.intact_heads()), Head())
        self._sizes = store.files()
        self._used_bytes: Counter[str] = Counter()
        self._blocks: list[Block] = []
        self._checked_through = ""
        self.damaged: set[str] = set()

    def check_older_packs(self, share: float, on_read: Callable[[int], None]) -> None:
        """Read a share of the last backup's packs in turn, and all that an interrupted one left."""
        older, usable = set(self._previous.packs), self._sizes.keys() - self._avoided
        last = self._previous.checked_through
        in_turn = sorted(older & usable, key=lambda name: (_turn(name) <= last, _turn(name)))
        due = in_turn[: math.ceil(share * len(in_turn))]
        self._checked_through = _turn(due[-1]) if due else last
        for pack in (*due, *(usable - older - self._catalog.sizes().keys())):
            self._go_on()
            if not self._store.is_intact(pack):
                self._give_up({pack})
            on_read(self._sizes[pack])
        self._give_up(
            (older | usable) - self._catalog.update(self._store, self._sizes, self._go_on)
        )

    def add_blocks(self, blocks: Iterable[tuple[str, str, bytes]]) -> None:
        """Store the index, given the table, the label and the compressed rows of each block."""
        earlier = {(one.table, one.label): one for one in self._previous.index.blocks}
        for table, label, packed in blocks:
            self._go_on()
            sha256, before = hashlib.sha256(packed).hexdigest(), earlier.get((table, label))
            block = before and self._changed_block(before, sha256, packed)
            self._blocks.append(
                block or Block(table=table, label=label, sha256=sha256, base=self._twins(packed))
            )
        self.end_pack()

    def use_body(self, sha256: str) -> bool:
        """Return whether a pack has this body already."""
        self._go_on()
        copies = self._catalog.copies(sha256, self._avoided)
        for place in copies[0] if copies else ():
            self._used_bytes[place.pack] += place.stored_bytes
        return bool(copies)

    def compact(self, is_needed: Callable[[str], bool]) -> None:
        """Copy the pieces in use out of mostly unused packs. None merge, so twins stay apart."""
        of_index = {name for block in self._blocks for name in block.body_names}
        for pack, used_bytes in list(self._used_bytes.items()):
            if used_bytes < USED_SHARE_MIN * self._sizes.get(pack, 0):
                self._go_on()
                try:
                    self._copy_pieces(pack, lambda name: name in of_index or is_needed(name))
                except DamagedFile:
                    # The next attempt stores its bodies again.
                    self._give_up({pack})
                    raise
                del self._used_bytes[pack]

    def add_body(self, sha256: str, size_bytes: int, chunks: Iterable[bytes]) -> bool:
        self._go_on()
        return self._packers[0].add_body(sha256, size_bytes, chunks)

    def end_pack(self) -> None:
        for packer in self._packers:
            packer.end_pack()

    def commit(self, name: HeadName, head: Head) -> tuple[int, int]:
        """Complete a head and write it; return the size of all its packs, and of the new ones."""
        written: dict[str, int] = {}
        for packer in self._packers:
            packer.flush()
            written |= packer.written
        packs, sizes = sorted({*self._used_bytes, *written}), self._sizes | written
        index = replace(head.index, blocks=self._blocks)
        self._claim.commit(
            name, replace(head, index=index, packs=packs, checked_through=self._checked_through)
        )
        return sum(sizes[pack] for pack in packs), sum(written.values())

    def delete_unused_packs(self) -> None:
        self._catalog.forget(self._claim.delete_unused_packs())

    def _go_on(self) -> None:
        self._between()
        self._claim.renew()

    def _give_up(self, packs: set[str]) -> None:
        packs = packs - self._avoided
        self._claim.retire(packs & self._sizes.keys())
        self._avoided |= packs
        self.damaged |= packs

    def _changed_block(self, before: Block, sha256: str, packed: bytes) -> Block | None:
        """Return a block with the base of the earlier one, if that is intact and still helps."""
        if not all(self._catalog.copies(name, self._avoided) for name in before.body_names):
            return None
        if before.sha256 == sha256:
            return before if all(map(self.use_body, before.body_names)) else None
        with suppress(DamagedBackup):
            base = pack_reads.read_twins(
                pack_reads.body_reader(self._store, self._catalog), before.base
            )
            changes = compress(decompress(packed), decompress(base))
            is_small = len(changes) <= CHANGES_SHARE_MAX * len(packed)
            if is_small and all(map(self.use_body, before.base.names)):
                return replace(before, sha256=sha256, changes=self._twins(changes))
        return None

    def _twins(self, data: bytes) -> Twins:
        names = []
        for number, packer in enumerate(self._packers):
            body = bytes([number]) + data
            names.append(hashlib.sha256(body).hexdigest())
            packer.add_body(names[-1], len(body), [body])
        return Twins(tuple(names), len(data) + 1)

    def _copy_pieces(self, pack: str, is_needed: Callable[[str], bool]) -> None:
        for place, data in self._store.read_pack(pack):
            if is_needed(place.piece.digest.hex()):
                if data is None:
                    raise DamagedFile(pack)
                self._packers[0].add_piece(place.piece, data)
        self.end_pack()


def _turn(pack: str) -> str:
    """Order packs by the random end of their names, or new ones would always come next."""
    return pack.rpartition("-")[2]

"""Collects the packs of a new or mended backup: it uses intact ones again, and writes the rest."""

import hashlib
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from functools import partial

from rs3gw.backup.core.backup_format import DamagedBackup, DamagedFile
from rs3gw.backup.core.region_format import (
    KEPT_BODIES,
    Block,
    Head,
    HeadName,
    Twins,
    compress,
    decompress,
)
from rs3gw.backup.packs import pack_reads
from rs3gw.backup.packs.pack_catalog import Catalog
from rs3gw.backup.packs.pack_claims import Claim, retired_packs
from rs3gw.backup.packs.pack_store import Store
from rs3gw.backup.packs.packer import Packer

# Of a pack that is used less, the rest is copied, so that the pack can expire.
USED_SHARE_MIN = 0.5
# A block gets a new base when its changes are larger.
CHANGES_SHARE_MAX = 0.25
# Given a hash and a size, yields a body as far as it can be read.
ReadChunks = Callable[[str, int], Iterable[bytes]]


class PackSet:
    """Check the store first. For a new backup, call the methods up to `commit` in their order.

    Args:
        stack: Ends the claim and the threads.
        between: Called often; it may raise to stop the backup.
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
        self._claim.renew()
        self._packers = [stack.enter_context(closing(Packer(store, catalog))) for _ in range(2)]
        self._avoided = retired_packs(store)
        self._previous = next((head for _, head in store.intact_heads()), Head())
        self._sizes = store.files()
        self._used_bytes: Counter[str] = Counter()
        self._blocks: list[Block] = []
        self._give_up(catalog.sizes().keys() - catalog.whole_among(self._sizes))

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
        self._claim.commit(name, replace(head, index=index, packs=packs))
        return sum(sizes[pack] for pack in packs), sum(written.values())

    def mend(self, name: HeadName, read_live: ReadChunks) -> None:
        """Store again what a damaged backup lacks, and let its head name the packs that have it.

        While anything is lost, the head also names the bad packs: a person may put them back.
        """
        head = self._store.read_head(name)
        tried, lost = set[str](), set[str]()
        for body, packer, read in self._bodies_of(head, read_live):
            self._go_on()
            if body[0] not in tried and not self._catalog.copies(body[0], self._avoided):
                tried.add(body[0])
                if not packer.add_body(*body, self._read_stored(*body)):
                    packer.add_body(*body, read(*body))
        for packer in self._packers:
            packer.flush()
            self._sizes |= packer.written
        packs = self._catalog.whole_among(self._sizes).intersection(head.packs)
        for (sha256, _), *_ in self._bodies_of(head, read_live):
            self._go_on()
            copies = self._catalog.copies(sha256, self._avoided)
            options = [{place.pack for place in copy} - packs for copy in copies]
            packs |= min(options, key=len, default=set())
            if not copies:
                lost.add(sha256)
        is_whole = len(lost) <= head.totals.damaged and self._lacks_only(head, lost)
        named = sorted(packs if is_whole else packs.union(head.packs))
        if named != head.packs or name not in self._store.heads():
            self._claim.commit_mended(name, replace(head, packs=named), packs - set(head.packs))

    def _bodies_of(
        self, head: Head, read_live: ReadChunks
    ) -> Iterator[tuple[tuple[str, int], Packer, ReadChunks]]:
        """Yield each body of a backup, the packer for it, and where else its bytes are."""
        read = pack_reads.body_reader(self._store, self._catalog)

        def from_twin(twins: Twins, sha256: str, _size_bytes: int) -> list[bytes]:
            return [bytes([twins.names.index(sha256)]), pack_reads.read_twins(read, twins)]

        for twins in head.index.twins:
            for sha256, packer in zip(twins.names, self._packers, strict=True):
                yield (sha256, twins.size_bytes), packer, partial(from_twin, twins)
        for _, bodies in pack_reads.versions(read, head):
            yield from ((body, self._packers[0], read_live) for body in bodies)
        # Their rows have no size, so only what is left of them can be stored again.
        for row in pack_reads.read_rows(read, head.index, KEPT_BODIES):
            for copy in self._catalog.copies(row["sha256"])[:1]:
                size_bytes = sum(place.piece.size_bytes for place in copy)
                yield (row["sha256"], size_bytes), self._packers[0], read_live

    def _lacks_only(self, head: Head, bodies: set[str]) -> bool:
        """Return whether these bodies belong to objects that the backup has always lacked."""
        read, lacking = pack_reads.body_reader(self._store, self._catalog), set(head.lacking)
        found = pack_reads.versions(read, head) if bodies else ()
        return bodies <= {sha256 for name, some in found if name in lacking for sha256, _ in some}

    def _read_stored(self, sha256: str, size_bytes: int) -> Iterator[bytes]:
        return pack_reads.read_range(self._store, self._catalog.copies(sha256), 0, size_bytes)

    def _go_on(self) -> None:
        self._between()
        self._claim.renew()

    def _give_up(self, packs: set[str]) -> None:
        packs = packs - self._avoided
        self._claim.retire(packs & self._sizes.keys())
        self._avoided |= packs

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

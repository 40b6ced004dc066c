"""Stores again what a damaged backup lacks, and lets its head name the packs that have it."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import cached_property, lru_cache, partial

from rs3gw.backup.core import row_bits
from rs3gw.backup.core.region_format import KEPT_BODIES, Block, Head, HeadName, Twins, twin_bodies
from rs3gw.backup.packs import pack_reads
from rs3gw.backup.packs.known_damage import PACKS_CACHED, Damage, KnownDamage
from rs3gw.backup.packs.known_heads import KnownHeads
from rs3gw.backup.packs.pack_set import PackSet
from rs3gw.backup.packs.packer import Lane

# Given a hash and a size, yields a body as far as it can be read.
ReadChunks = Callable[[str, int], Iterable[bytes]]


class Mending:
    def __init__(self, packs: PackSet, name: HeadName, read_live: ReadChunks) -> None:
        self._packs, self._name, self._read_live = packs, name, read_live
        self._store, self._catalog = packs.inventory.store, packs.catalog
        self._read = pack_reads.body_reader(self._store, self._catalog)

    def run(self) -> None:
        known = KnownDamage(self._packs.inventory, self._name)
        if (damage := known.recall()) and damage.is_final and not self._has_new_chance(damage):
            return
        self._mend()
        # A head that was replaced loses this record with the next check.
        if damage := known.recall():
            known.keep(replace(damage, is_final=not damage.at_risk))

    @cached_property
    def _head(self) -> Head:
        return self._store.read_head(self._name)

    def _has_new_chance(self, damage: Damage) -> bool:
        """Store the first lost body that can be read again; a deleted head needs no body."""
        for body in damage.lost.items():
            self._packs.go_on()
            if self._packs.packer.add_body(Lane.LARGE, *body, self._read_live(*body)):
                self._packs.packer.flush()
                return True
        return self._name not in self._store.heads()

    def _mend(self) -> None:
        """While anything is lost, the head also names the bad packs: a person may put them back."""
        self._store_again()
        head, (added, lost) = self._head, self._find_packs()
        if len(lost) <= head.totals.damaged and self._lacks_only(lost):
            lists = list(map(self._without_bad_packs, head.pack_lists))
            head = replace(head, packs=list(filter(self._is_whole, head.packs)), pack_lists=lists)
        head = replace(head, packs=sorted(added.union(head.packs)))
        if head != self._head or self._name not in self._store.heads():
            self._packs.claim.commit_mended(self._name, head, added)

    def _store_again(self) -> None:
        packer, tried = self._packs.packer, set()
        for body, lane, read in self._bodies():
            self._packs.go_on()
            if body[0] not in tried and not self._catalog.copies(body[0], self._packs.avoided):
                tried.add(body[0])
                left = pack_reads.read_range(self._store, self._catalog.copies(body[0]), 0, body[1])
                if not packer.add_body(lane, *body, left):
                    packer.add_body(lane, *body, read(*body))
        packer.flush()

    def _find_packs(self) -> tuple[set[str], set[str]]:
        """Return the packs that the head must name too, and the bodies that none has."""
        heads, added, lost = KnownHeads(self._packs.inventory), set[str](), set[str]()
        heads.update([self._name])
        is_listed = lru_cache(PACKS_CACHED)(lambda pack: heads.needs_any(self._name, [pack]))
        is_in_head = set(self._head.packs).__contains__
        for (sha256, _), lane, _ in self._bodies():
            self._packs.go_on()
            is_named = is_listed if lane is Lane.LARGE else is_in_head
            copies = self._catalog.copies(sha256, self._packs.avoided)
            options = [{at.pack for at in one if not is_named(at.pack)} - added for one in copies]
            added |= min(options, key=len, default=set())
            if not copies:
                lost.add(sha256)
        return added, lost

    def _bodies(self) -> Iterator[tuple[tuple[str, int], Lane, ReadChunks]]:
        """Yield each body of the backup, its lane, and where else its bytes are."""
        for twins in self._head.twins:
            for number, sha256 in enumerate(twins.names):
                yield (sha256, twins.size_bytes), Lane(number), partial(self._from_twin, twins)
        for _, bodies in pack_reads.versions(self._read, self._head):
            yield from ((body, Lane.LARGE, self._read_live) for body in bodies)
        # Their rows have no size, so only what is left of them can be stored again.
        for row in pack_reads.read_rows(self._read, self._head.index, KEPT_BODIES):
            for copy in self._catalog.copies(row["sha256"])[:1]:
                size_bytes = sum(place.piece.size_bytes for place in copy)
                yield (row["sha256"], size_bytes), Lane.LARGE, self._read_live

    def _from_twin(self, twins: Twins, sha256: str, _size_bytes: int) -> list[bytes]:
        return [twin_bodies(pack_reads.read_twins(self._read, twins))[twins.names.index(sha256)]]

    def _lacks_only(self, bodies: set[str]) -> bool:
        """Return whether these bodies belong to objects that the backup has always lacked."""
        lacking = set(self._head.lacking)
        found = pack_reads.versions(self._read, self._head) if bodies else ()
        return bodies <= {sha256 for name, some in found if name in lacking for sha256, _ in some}

    def _is_whole(self, pack: str) -> bool:
        return self._catalog.state(pack).is_whole

    def _without_bad_packs(self, block: Block) -> Block:
        packs = pack_reads.listed_packs(self._read, replace(block, dropped=""))
        bad = sum(1 << position for position, pack in enumerate(packs) if not self._is_whole(pack))
        return replace(block, dropped=row_bits.to_text(bad | row_bits.from_text(block.dropped)))

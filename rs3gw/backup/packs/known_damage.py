"""Remembers what a damaged backup has lost, so that not each check reads its whole index."""

import hashlib
import json
from dataclasses import dataclass, field
from functools import lru_cache

from rs3gw.backup.core.region_format import HeadName
from rs3gw.backup.packs import pack_reads
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.backup.packs.known_heads import KnownHeads
from rs3gw.backup_status.core.backup_health import LOST_NAMED_MAX
from rs3gw.common import json_codec

# Greater damage is found anew each time.
BODIES_MAX = 100_000
PACKS_CACHED = 4096


@dataclass(slots=True)
class Damage:
    """It holds while the same packs are bad, and each of these bodies stays lost or readable.

    Attributes:
        bad_packs: A hash of their names.
        lost: The size of each body that no pack has.
        at_risk: Likewise, of those that only bad packs or those of other backups have.
        first_versions: The first that cannot be restored, as `bucket/key`.
        is_final: Mending has done all that it can without the lost bodies.
    """

    bad_packs: str
    lost: dict[str, int] = field(default_factory=dict)
    at_risk: dict[str, int] = field(default_factory=dict)
    version_count: int = 0
    first_versions: list[str] = field(default_factory=list)
    is_final: bool = False

    @property
    def is_too_great(self) -> bool:
        return len(self.lost) + len(self.at_risk) > BODIES_MAX


class KnownDamage:
    """Of one backup, whose head the catalog knows."""

    def __init__(self, inventory: Inventory, name: HeadName) -> None:
        self._inventory, self._catalog, self._name = inventory, inventory.catalog, name
        self._heads = KnownHeads(inventory)

    def recall(self) -> Damage | None:
        """Return what was found last, if it still holds."""
        catalog, query = self._catalog, "SELECT record FROM damage WHERE head = ?"
        if not (text := catalog.file.value(query, str(self._name))):
            return None
        damage = json_codec.decode(Damage, json.loads(text))
        is_same = damage.bad_packs == self._bad_packs() and all(map(catalog.copies, damage.at_risk))
        return damage if is_same and not any(map(catalog.copies, damage.lost)) else None

    def find(self) -> Damage | None:
        """Read the index; return None if a part is lost, or raise as its readers do."""
        store, catalog = self._inventory.store, self._catalog
        head, damage = store.read_head(self._name), Damage(self._bad_packs())
        is_safe = lru_cache(PACKS_CACHED)(self._is_safe)

        def note(sha256: str, size_bytes: int) -> bool:
            copies = catalog.copies(sha256)
            if not damage.is_too_great and not any(
                all(is_safe(at.pack) for at in one) for one in copies
            ):
                (damage.at_risk if copies else damage.lost)[sha256] = size_bytes
            return bool(copies)

        if not all(any(note(name, one.size_bytes) for name in one.names) for one in head.twins):
            return None
        for name, bodies in pack_reads.versions(pack_reads.body_reader(store, catalog), head):
            self._inventory.on_read(0)
            if sum(note(*body) for body in bodies) < len(bodies):
                damage.version_count += 1
                damage.first_versions = [*damage.first_versions, name][:LOST_NAMED_MAX]
        self.keep(damage)
        return damage

    def keep(self, damage: Damage) -> None:
        if not damage.is_too_great:
            row = str(self._name), json.dumps(json_codec.encode(damage))
            self._catalog.file.execute("REPLACE INTO damage VALUES (?, ?)", row)

    def _is_safe(self, pack: str) -> bool:
        return self._catalog.state(pack).is_whole and self._heads.needs_any(self._name, [pack])

    def _bad_packs(self) -> str:
        found = hashlib.sha256()
        for one in self._catalog.in_doubt():
            if one.is_needed and self._heads.needs_any(self._name, [one.name]):
                found.update(one.name.encode())
        return found.hexdigest()

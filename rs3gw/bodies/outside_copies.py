"""The copies of bodies beyond this region's nodes: in its backups, and in paired regions."""

from collections.abc import Sequence

from rs3gw.bodies import backup_bodies, region_bodies
from rs3gw.storage.disks.body_locations import Body


def may_exist() -> bool:
    return bool(region_bodies.partners()) or backup_bodies.exist()


def find(wanted: Sequence[Body]) -> set[str]:
    backed_up = backup_bodies.find([name for name, _ in wanted])
    return backed_up.union(region_bodies.holders([b for b in wanted if b[0] not in backed_up]))

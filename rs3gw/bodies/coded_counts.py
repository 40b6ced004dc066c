"""What the census says of coded bodies, for those who would otherwise make whole copies of them."""

from collections.abc import Collection

from rs3gw.bodies import body_holders, body_reads, body_search, copy_counts, tiered_bodies
from rs3gw.bodies.core import holdings
from rs3gw.storage.core.pieces import CODED_BYTES_MIN
from rs3gw.storage.disks.body_locations import Body


def groups_of(bodies: Collection[Body]) -> dict[str, holdings.Group]:
    """Return who has those of these bodies that have a coded piece."""
    large = [name for name, size_bytes in bodies if size_bytes >= CODED_BYTES_MIN]
    if not large or body_holders.current_plan().protection is None:
        return {}
    groups = copy_counts.nodes_with(large).items()
    return {name: group for name, group in groups if holdings.counts_in(group).keys() - {1}}


def keeper_ids(bodies: Collection[Body]) -> set[str]:
    """Return the nodes with pieces of the coded bodies, and the holders of the others."""
    coded = groups_of(bodies)
    holders = (body_holders.holder_ids(name) for name, _ in bodies if name not in coded)
    return set[str]().union(*holders, *map(holdings.nodes_in, coded.values()))


def are_as_safe_as(bodies: Collection[Body], copies: int) -> bool:
    """Return whether bodies outlast as many nodes as so many whole copies, or as the goal asks."""
    names = [name for name, size_bytes in bodies if not body_reads.is_inline(size_bytes)]
    tally, groups = copy_counts.tally(), copy_counts.nodes_with(names)
    nodes, reliable = max(1, min(copies, tally.node_copies)), tally.live.difference(tally.doubtful)
    return all(
        name in groups and holdings.failures_to_lose(groups[name], reliable)[1] >= nodes
        for name in names
    )


def shareable_among(bodies: Collection[Body]) -> set[str]:
    """Return the coded bodies that a new version may share: in use, and readable by the disks."""
    coded = set(filter(tiered_bodies.is_needed_on_disk, groups_of(bodies)))
    if not coded:
        return coded
    missing = body_search.search([body for body in bodies if body[0] in coded]).missing
    return coded.difference(name for name, _ in missing)

"""Builds a cache key that is equal for bodies that get the same repair `Decision`.

A *body* is the stored bytes of an object, and a `Decision` says what repair a body needs. Deciding
anew for each written body would be slow, so `census.verdicts` caches the decisions. But two inputs
of a decision differ for almost every body, and would make the cache useless:

- The body's size. A decision uses it only to test for free space.
- The order in which the body prefers the nodes, which follows from its hash. The first nodes are
  the body's *holders*, which should store it. The later nodes stand in for a holder that is full.

If a body fits everywhere, neither its exact size nor the later nodes matter. `Likeness.of` then
reduces both inputs to the holders alone. For example, a body of 1 MB with the order A, B, C, D and
a body of 5 MB with the order B, A, D, C both get `frozenset({"A", "B"})` if two copies are wanted.
The caller adds the body's other facts, such as where its files are, to complete the key.
"""

from collections.abc import Hashable, Sequence

from rs3gw.bodies.core.body_facts import RegionState


class Likeness:
    """Builds cache keys for bodies that are kept as whole copies, in one state of the cluster.

    Args:
        region: The state of the cluster. `region.factor` is how many nodes should store a body, or
            0 for all nodes. `region.copies` is how many disks should store it, or 0 if the operator
            has not set that. Three copies on two nodes are `factor=2` and `copies=3`.
    """

    def __init__(self, region: RegionState) -> None:
        self._region = region
        # The free space of each node (member), divided by its number of disks, because the node may
        # have to store a copy on every disk. Nodes do not report small changes of their free space,
        # so `certain_bytes` is a lower bound.
        room_per_member_disk = [
            member.room.certain_bytes // max(1, member.working_disks)
            for member in region.members.values()
        ]
        # For this node, a decision also tests each file system (device) by itself. `rebuild_bytes`
        # is the free space that repairs may use there.
        room_per_own_device = [room.rebuild_bytes for room in region.devices.values()]
        # A body that is smaller than this passes every test of free space in a decision.
        self._least_room_bytes = min([*room_per_member_disk, *room_per_own_device])

    def of(self, size_bytes: int, holders: Sequence[str]) -> Hashable | None:
        """Return the part of the cache key that stands for a body's size and order of nodes.

        Return None if the body needs a decision of its own. That is so if the body may not fit
        somewhere, or has fewer holders than wanted. Its exact size or the nodes beyond its holders
        may then matter.

        Args:
            holders: The IDs of the body's holders, with the most preferred node first.
        """
        may_lack_room = size_bytes >= self._least_room_bytes
        has_too_few_holders = len(holders) < self._region.factor
        if may_lack_room or has_too_few_holders:
            return None
        if len(holders) < self._region.copies:
            # More copies are wanted than there are holders. The holders take turns to keep the
            # further copies, so their order matters, and the key is a tuple instead of a set.
            return tuple(holders)
        # No holder keeps more than one copy, so their order does not matter.
        return frozenset(holders)

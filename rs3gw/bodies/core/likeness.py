"""Builds a cache key that is equal for bodies that get the same repair `Decision`.

A *body* is the stored bytes of an object, and a `Decision` says what repair a body needs. Deciding
anew for each written body would be slow, so `census.verdicts` caches the decisions. Its cache key
consists of the facts about a body, such as where its files are, and of the result of `Likeness.of`.

`Likeness.of` covers the two inputs that differ for almost every body: its size, and its ranking of
the nodes. The first nodes of that ranking are the body's *holders*, which should store it. The
later nodes are *stand-ins*, which store it in place of a holder that is full.

A decision uses the size only to test for free space, and the stand-ins only if a holder lacks
space. So if a body is kept as whole copies and fits everywhere, its holders alone can be the key.
For example, all small bodies with the holders A and B get the key `frozenset({"A", "B"})`.
"""

from collections.abc import Hashable, Sequence

from rs3gw.bodies.core.body_facts import RegionState


class Likeness:
    """Builds cache keys for bodies that are kept as whole copies, in one state of the cluster.

    Args:
        region: That state. Its `members` are the nodes. Its `factor` is the replication factor: how
            many holders a body should have, or 0 for all nodes. Its `copies` is the number of
            copies that the operator has asked for, or 0 if that is not set. `copies` can exceed
            `factor`, because a node can keep copies on several disks.
    """

    def __init__(self, region: RegionState) -> None:
        self._region = region
        # `rebuild_bytes` is the free space that repairs may use. `certain_bytes` is that space
        # rounded down, because nodes do not report small changes to each other.
        room_per_member_disk = [
            member.room.certain_bytes // max(1, member.working_disks)
            for member in region.members.values()
        ]
        # `devices` are the file systems of this node.
        room_per_own_device = [room.rebuild_bytes for room in region.devices.values()]
        # The least room on any member (per disk) and on any file system of this node. A body that
        # is smaller than this passes every test of room that a decision makes.
        self._ample_bytes = min([*room_per_member_disk, *room_per_own_device])

    def of(self, size_bytes: int, holders: Sequence[str]) -> Hashable | None:
        """Return the part of the cache key that stands for a body's size and ranking of nodes.

        Return None if the exact size or the stand-ins may matter, so that the body needs a decision
        of its own.

        Args:
            holders: The IDs of the body's holders, in the order of its ranking.
        """
        may_lack_room = size_bytes >= self._ample_bytes
        has_too_few_holders = len(holders) < self._region.factor
        if may_lack_room or has_too_few_holders:
            return None
        if len(holders) < self._region.copies:
            # More copies are wanted than there are holders. The holders take turns to keep the
            # further copies, so their order matters, and the key is a tuple instead of a set.
            return tuple(holders)
        # No holder keeps more than one copy, so their order does not matter.
        return frozenset(holders)

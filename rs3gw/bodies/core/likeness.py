"""Builds a cache key that is equal for bodies that get the same repair `Decision`.

A body is the stored bytes of an object, and a decision says what repair it needs. The census, which
counts the files of all bodies, caches its decisions, so that it need not decide anew for each
write. Its cache key has two parts. The caller supplies the first: the facts about a body, such as
where its files are. This module builds the second, from the body's size and from the order in which
the nodes are ranked for storing it. The first nodes of that order are the body's *holders*, and the
later nodes *stand in* for a holder that is full.

The members are the nodes of the region. `region.factor` is the replication factor, which is the
number of holders that a body should have. `region.copies` is the number of copies that the operator
has asked for; it can be larger, because a node can keep copies on several disks.

A decision compares the size only with free space, and turns to the stand-ins only if a holder lacks
space. So neither the size nor the stand-ins matter for a body that is kept as whole copies and fits
everywhere. This module decides nothing; it only leaves those two facts out of the key.
"""

from collections.abc import Hashable, Sequence

from rs3gw.bodies.core.body_facts import RegionState


class Likeness:
    """Builds cache keys for bodies that are kept as whole copies, in one state of the region."""

    def __init__(self, region: RegionState) -> None:
        self._region = region
        # `certain_bytes` is a cautious estimate of a member's `rebuild_bytes`, which is the free
        # space that repairs may use. `devices` are the file systems of this node.
        room_per_member_disk = [
            member.room.certain_bytes // max(1, member.working_disks)
            for member in region.members.values()
        ]
        room_per_own_device = [room.rebuild_bytes for room in region.devices.values()]
        # The least room on any member (per disk) and on any file system of this node. A body that
        # is smaller than this passes every test of room that a decision makes.
        self._ample_bytes = min([*room_per_member_disk, *room_per_own_device])

    def of(self, size_bytes: int, holders: Sequence[str]) -> Hashable | None:
        """Return the part of the cache key that stands for a body's size and its order of nodes.

        Return None if the exact size or the stand-ins may matter, so that the body needs a decision
        of its own.

        Args:
            holders: The first nodes in the body's order, as many as the replication factor says;
                all nodes if the factor is 0.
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

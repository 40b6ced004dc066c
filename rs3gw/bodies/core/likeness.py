"""Tells which bodies get the same `Decision`, so that the census decides once for all of them.

Two bodies with the same files, the same use and the same requests still differ in their size and
in their order of nodes. A decision compares the size only with free room, and turns to the
stand-ins in the order only if a holder lacks room. So neither matters for a body that is kept as
whole copies and fits everywhere. This module decides nothing; it only leaves those two facts out.
"""

from collections.abc import Hashable, Sequence

from rs3gw.bodies.core.body_facts import RegionState


class Likeness:
    """Compares the bodies that are kept as whole copies, in one state of the region."""

    def __init__(self, region: RegionState) -> None:
        self._region = region
        on_members = [
            member.room.certain_bytes // max(1, member.working_disks)
            for member in region.members.values()
        ]
        on_own_devices = [room.rebuild_bytes for room in region.devices.values()]
        # A smaller body passes every test of room that a decision makes.
        self._ample_bytes = min(on_members + on_own_devices)

    def of(self, size_bytes: int, holders: Sequence[str]) -> Hashable | None:
        """Return all that a decision can tell from a body's size and from its order of nodes.

        Return None if the exact size or the stand-ins may matter, so that the body needs a
        decision of its own.

        Args:
            holders: The first `factor` nodes in the body's order; all of them if the factor is 0.
        """
        if size_bytes >= self._ample_bytes or len(holders) < self._region.factor:
            return None
        if len(holders) < self._region.copies:
            # The holders take turns, in their order, to keep the further copies.
            return tuple(holders)
        return frozenset(holders)

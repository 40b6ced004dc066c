"""Computes which disks and nodes have room for the files of one body that a repair must make.

A body is the stored bytes of an object. Its files are whole copies (`k` = 1), or pieces of an
erasure code, each of which has 1/`k` of the body's size. Each file must go to another *device*,
which is a group of disks that fail together. `body_steps` and `wanted_files` use these pure
estimates when they plan the work of the repair queue.
"""

from collections.abc import Sequence

from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.body_facts import BodyState, RegionState, Step
from rs3gw.bodies.core.node_room import Room, client_share
from rs3gw.bodies.core.present_files import PresentFiles
from rs3gw.storage.core.pieces import Piece


class FileRoom:
    """Estimates how many files of one body fit on each node.

    For this node it knows the free space of each device. For another node it knows only the total.

    In the methods, `wanted` are the files that the body should have on a node; all have the same
    `k`. Repairs normally leave a part of each disk free, so that clients can still write.

    Args:
        body: The body's size and history.
        region: The state and the free space of each node. `region.own` is this node's name.
        present: The body's existing files: `here` on this node, and `held` on each node.
    """

    __slots__ = ("_body", "_present", "_region")

    def __init__(self, body: BodyState, region: RegionState, present: PresentFiles) -> None:
        self._body, self._region, self._present = body, region, present

    def kept_share(self, k: int) -> float:
        """Return the fraction of a disk that a new file must leave free for the writes of clients.

        The fraction is 0 for a body that never had all its files, and for a body whose fetch was
        requested after damage. Such a body may take all the room.
        """
        if not self._body.was_protected or self._body.requested is Step.FETCH:
            return 0.0
        return client_share(k)

    def usable_bytes(self, k: int, room: Room) -> int:
        """Return how many of the free bytes in `room` a new file with this `k` may take."""
        return max(0, room.free_bytes - int(self.kept_share(k) * room.total_bytes))

    def own_devices(self, k: int) -> set[int]:
        """Return the numbers of this node's devices that have room for a file with this `k`."""
        rooms = self._region.devices.items()
        file_bytes = self._body.size_bytes // k
        return {device for device, room in rooms if file_bytes < self.usable_bytes(k, room)}

    def files_max(self, node: str, k: int, wanted: Sequence[Piece]) -> int:
        """Return how many disks of a node have one of the `wanted` files, or room for a new file.

        For a node that is down or unknown, only the files that it already has count.
        """
        state = self._region.members.get(node)
        present = holdings.disks_with(self._present.held.get(node, ()), wanted)
        if state is None or not state.is_up:
            return present
        if node == self._region.own:
            used = {file.device for piece, file in self._present.here.items() if piece in wanted}
            return len(used | self.own_devices(k))
        # Each file takes 1/k of the body's size, and a node can have one file on each working disk.
        fitting = self.usable_bytes(k, state.room) * k // max(1, self._body.size_bytes)
        return max(present, min(state.working_disks, present + fitting))

    def keeps(self, node: str, wanted: Sequence[Piece]) -> int:
        """Return how many of the `wanted` files a node has on separate disks, or has room for."""
        return min(len(wanted), self.files_max(node, wanted[0].k, wanted))

    def is_ample(self, node: str, wanted: Sequence[Piece]) -> bool:
        """Return whether a node can take these files without using the room kept for clients."""
        # `rebuild_bytes` is the free space minus the room that is kept for clients.
        file_bytes = self._body.size_bytes // wanted[0].k
        if node != self._region.own:
            return len(wanted) * file_bytes < self._region.members[node].room.rebuild_bytes
        rooms = self._region.devices.values()
        return sum(file_bytes < room.rebuild_bytes for room in rooms) >= len(wanted)

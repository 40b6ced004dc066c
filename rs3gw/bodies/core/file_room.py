"""Computes which disks and nodes have room for the files of one body that a repair must make.

A body is the stored bytes of an object. Its files are whole copies (`k` = 1), or pieces of an
erasure code, each of which has 1/`k` of the body's size. A `Piece` names a file of either kind.

No two files of a body may share a *device*, which is a group of a node's disks that fail together.
So where this module counts disks, the disks of one device count as one. A `Room` is the free and
the total bytes of a device or of a whole node.

`body_steps` and `wanted_files` use these pure estimates to plan the work of the repair queue.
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
        region: The cluster. `own` is this node's name, `devices` has the room of each of this
            node's devices by its number, and `members` has the state of each node by its name.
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
        never_had_all_files = not self._body.was_protected
        is_fetch_requested = self._body.requested is Step.FETCH
        if never_had_all_files or is_fetch_requested:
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
        files_by_disk = self._present.held.get(node, ())
        present_count = holdings.disks_with(files_by_disk, wanted)
        if state is None or not state.is_up:
            return present_count
        if node == self._region.own:
            own_files = self._present.here.items()
            devices_with_file = {file.device for piece, file in own_files if piece in wanted}
            return len(devices_with_file | self.own_devices(k))
        # Each file takes 1/k of the body's size, and a node can have one file on each working disk.
        fitting_count = self.usable_bytes(k, state.room) * k // max(1, self._body.size_bytes)
        possible_count = min(state.working_disks, present_count + fitting_count)
        return max(present_count, possible_count)

    def keeps(self, node: str, wanted: Sequence[Piece]) -> int:
        """Return how many of the `wanted` files a node has on separate disks, or has room for."""
        k = wanted[0].k
        return min(len(wanted), self.files_max(node, k, wanted))

    def is_ample(self, node: str, wanted: Sequence[Piece]) -> bool:
        """Return whether a node can take these files without using the room kept for clients.

        Room is required for all of `wanted`, even for files that the node already has.
        """
        # `rebuild_bytes` is the free space minus the room that is kept for clients.
        file_bytes = self._body.size_bytes // wanted[0].k
        if node != self._region.own:
            return len(wanted) * file_bytes < self._region.members[node].room.rebuild_bytes
        rooms = self._region.devices.values()
        roomy_device_count = sum(file_bytes < room.rebuild_bytes for room in rooms)
        return roomy_device_count >= len(wanted)

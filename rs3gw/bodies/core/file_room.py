"""Estimates which disks and nodes have room for the files of a body that is repaired or moved.

A body is the stored bytes of an object. Its files are either whole copies, or pieces of an erasure
code. `k` is the number of files that are needed to read the body, so each file has 1/`k` of the
body's size, and a whole copy has `k` = 1. The type `Piece` stands for a file of either kind.

No two files of a body may share a *device*, which is a group of a node's disks that fail together.
So where this module counts disks, the disks of one device count as one. A `Room` is the free and
the total bytes of a device or of a whole node.

Repairs normally leave a few percent of each disk free, the *headroom*, so that clients can still
write.

`body_steps` and `wanted_files` use these estimates to plan background repairs. The module only
computes from the values that it is given, and reads no disk.
"""

from collections.abc import Sequence

from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.body_facts import BodyState, RegionState, Step
from rs3gw.bodies.core.node_room import Room, client_share
from rs3gw.bodies.core.present_files import PresentFiles
from rs3gw.storage.core.pieces import Piece


class FileRoom:
    """Estimates how many files of one body fit on each node.

    The free space of each device is known only for this node. For another node, the estimate uses
    the free space of the whole node.

    In the methods, `wanted` are the files that the body should have on a node; all have the same
    `k`.

    Args:
        body: The body's size and state.
        region: The cluster. `region.own` is this node's name, `region.devices` has the room of each
            of this node's devices by number, and `region.members` has each node's state by name.
        present: The body's existing files. `present.here` has this node's files, and `present.held`
            has the files of every node, disk by disk.
    """

    __slots__ = ("_body", "_present", "_region")

    def __init__(self, body: BodyState, region: RegionState, present: PresentFiles) -> None:
        self._body, self._region, self._present = body, region, present

    def kept_share(self, k: int) -> float:
        """Return the headroom that a new file must leave for clients, as a fraction of a disk.

        The headroom is smaller for a piece than for a whole copy. There is no headroom for a body
        that has never had all its files, or that was requested to be fetched again after damage.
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
        """Return the most files of the body that a node could hold, with one file on each disk.

        A disk counts if it has one of the `wanted` files already, or has room for a new file.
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
        # For another node, divide its usable bytes by the size of a file, which is 1/k of the body.
        # The node can hold no more than one file on each working disk.
        fitting_count = self.usable_bytes(k, state.room) * k // max(1, self._body.size_bytes)
        possible_count = min(state.working_disks, present_count + fitting_count)
        return max(present_count, possible_count)

    def keeps(self, node: str, wanted: Sequence[Piece]) -> int:
        """Return how many of the `wanted` files a node can hold, counting those that it has."""
        k = wanted[0].k
        return min(len(wanted), self.files_max(node, k, wanted))

    def is_ample(self, node: str, wanted: Sequence[Piece]) -> bool:
        """Return whether all `wanted` files fit on a node without using the clients' headroom.

        Unlike `keeps`, this test always leaves the headroom of a whole copy free, whatever
        `kept_share` allows. It also requires room for the files that the node already has.
        """
        # Below, `rebuild_bytes` is the free space minus that headroom.
        file_bytes = self._body.size_bytes // wanted[0].k
        if node != self._region.own:
            return len(wanted) * file_bytes < self._region.members[node].room.rebuild_bytes
        rooms = self._region.devices.values()
        roomy_device_count = sum(file_bytes < room.rebuild_bytes for room in rooms)
        return roomy_device_count >= len(wanted)

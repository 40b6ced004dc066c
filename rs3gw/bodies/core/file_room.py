"""Estimates which disks and nodes have room for the files of a body that is repaired or moved.

A *body* is the stored bytes of an object. It is stored in several files, of which any `k` are
enough to read it. For a body of 12 MB, each file is either a whole copy of 12 MB (`k` = 1), or a
piece of an erasure code, such as 3 MB for `k` = 4. The type `Piece` stands for both kinds of file.

Before `body_steps` and `wanted_files` plan new files in the background, they ask a `FileRoom`
whether the files fit. Two rules limit that:

- Files of a body that have the same `k` need separate *devices*. A device is a disk, or a group of
  a node's disks that fail together. Wherever the code counts disks, such a group counts as one.
- Repairs and moves leave a few percent of the space free, the *headroom*, so that clients can still
  write. For example, a device of 1000 GB with 60 GB free and 5 % headroom takes 10 GB of repairs.

The module only computes from the values that it is given, and reads no disk.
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

    In the methods, `wanted` are the files that the body should have on a node. All have the same
    `k`. A `Room` is the free and the total bytes of a device or of a whole node.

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
        """Return the headroom that a new file must keep free, as a fraction of the total space.

        The headroom is 5 % for a whole copy. It is only 2.5 % for a piece, because pieces free
        space in the end, when they replace whole copies. In two cases it is 0:

        - The file completes a client's recent write, which is what the headroom is kept for.
        - An error or a job has reported the file as missing, and requested a fetch.
        """
        # `was_protected` is False while a newly written body still awaits some of its files.
        is_new_write = not self._body.was_protected
        is_fetch_requested = self._body.requested is Step.FETCH
        if is_new_write or is_fetch_requested:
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
        """Return the most files of the body that a node could hold, with one file on each device.

        A device counts if it has one of the `wanted` files already, or has room for a new file.
        For a node that is down or unknown, only the files that it already has count.

        The result may exceed `len(wanted)`, and so shows whether the node could take further files.
        `wanted` may be empty, which is why `k` is passed too.
        """
        node_state = self._region.members.get(node)
        files_by_disk = self._present.held.get(node, ())
        existing_file_count = holdings.disks_with(files_by_disk, wanted)
        if node_state is None or not node_state.is_up:
            return existing_file_count
        if node == self._region.own:
            own_files = self._present.here.items()
            devices_with_wanted_file = {file.device for piece, file in own_files if piece in wanted}
            return len(devices_with_wanted_file | self.own_devices(k))
        # For another node, divide its usable bytes by the size of a file, which is 1/k of the body.
        new_file_count = self.usable_bytes(k, node_state.room) * k // max(1, self._body.size_bytes)
        # The node can hold no more than one file on each working disk.
        total_file_count = min(node_state.working_disks, existing_file_count + new_file_count)
        return max(existing_file_count, total_file_count)

    def count_that_fit(self, node: str, wanted: Sequence[Piece]) -> int:
        """Return how many of the `wanted` files a node already has, or has room for."""
        k = wanted[0].k
        return min(len(wanted), self.files_max(node, k, wanted))

    def is_ample(self, node: str, wanted: Sequence[Piece]) -> bool:
        """Return whether a node has plenty of room: for all `wanted` files and the full headroom.

        The repair asks this before it lets several nodes get their pieces of a body at once. The
        test is cautious: it counts every wanted file as a new file, and always leaves 5 % free.
        """
        file_bytes = self._body.size_bytes // wanted[0].k
        # `Room.rebuild_bytes` is the free space minus the full headroom of 5 %.
        if node != self._region.own:
            return len(wanted) * file_bytes < self._region.members[node].room.rebuild_bytes
        rooms = self._region.devices.values()
        roomy_device_count = sum(file_bytes < room.rebuild_bytes for room in rooms)
        return roomy_device_count >= len(wanted)

"""Which disks and nodes have room for the files of one body, when the queue has to make them."""

from collections.abc import Sequence

from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.body_facts import BodyState, RegionState, Step
from rs3gw.bodies.core.node_room import Room, client_share
from rs3gw.bodies.core.present_files import PresentFiles
from rs3gw.storage.core.pieces import Piece


class FileRoom:
    """This node knows the room on each of its devices, but only the sum for another node."""

    __slots__ = ("_body", "_present", "_region")

    def __init__(self, body: BodyState, region: RegionState, present: PresentFiles) -> None:
        self._body, self._region, self._present = body, region, present

    def kept_share(self, k: int) -> float:
        """Return the part of a disk that a new file must leave to clients.

        A body that was never protected, or is known to be damaged, may take all the room.
        """
        if not self._body.was_protected or self._body.requested is Step.FETCH:
            return 0.0
        return client_share(k)

    def usable_bytes(self, k: int, room: Room) -> int:
        return max(0, room.free_bytes - int(self.kept_share(k) * room.total_bytes))

    def own_devices(self, k: int) -> set[int]:
        """Return this node's devices that have room for a file with this k."""
        rooms, file_bytes = self._region.devices.items(), self._body.size_bytes // k
        return {device for device, room in rooms if file_bytes < self.usable_bytes(k, room)}

    def files_max(self, node: str, k: int, wanted: Sequence[Piece]) -> int:
        """Return how many disks of a node have one of these files, or room for a new one."""
        state = self._region.members.get(node)
        present = holdings.disks_with(self._present.held.get(node, ()), wanted)
        if state is None or not state.is_up:
            return present
        if node == self._region.own:
            used = {file.device for piece, file in self._present.here.items() if piece in wanted}
            return len(used | self.own_devices(k))
        fitting = self.usable_bytes(k, state.room) * k // max(1, self._body.size_bytes)
        return max(present, min(state.working_disks, present + fitting))

    def keeps(self, node: str, wanted: Sequence[Piece]) -> int:
        """Return how many of these files a node has on different disks, or can make now."""
        return min(len(wanted), self.files_max(node, wanted[0].k, wanted))

    def is_ample(self, node: str, wanted: Sequence[Piece]) -> bool:
        """Return whether these files would leave a node all the room that is kept for clients."""
        file_bytes = self._body.size_bytes // wanted[0].k
        if node != self._region.own:
            return len(wanted) * file_bytes < self._region.members[node].room.rebuild_bytes
        rooms = self._region.devices.values()
        return sum(file_bytes < room.rebuild_bytes for room in rooms) >= len(wanted)

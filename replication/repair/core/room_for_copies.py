"""Whether the nodes that stay have room for the copies that they lack."""

from collections.abc import Mapping
from dataclasses import dataclass

from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.node_room import UNLIMITED, Room
from rs3gw.common.units import format_bytes

NAMED_MAX = 3


@dataclass(frozen=True, slots=True)
class RoomCheck:
    """The new copies that are needed, and the room that there is for them."""

    needed_bytes: int = 0
    room_bytes: int = 0
    fits: bool = True
    sentence: str = ""


def check_room(
    groups: Mapping[frozenset[str], Load], rooms: Mapping[str, Room], replication_factor: int
) -> RoomCheck:
    """Compare the missing copies with the room of the nodes that may take them.

    Args:
        groups: Bodies by the nodes that have them.
        rooms: Of the nodes that stay.
    """
    copies = min(replication_factor or len(rooms), len(rooms))
    short = [
        (nodes, load.size_bytes, missing)
        for nodes, load in groups.items()
        if (missing := copies - len(nodes & rooms.keys())) > 0
    ]
    needed_bytes = sum(size * missing for _, size, missing in short)
    if not needed_bytes:
        return RoomCheck()
    # No node takes a body twice. So the k tightest must take all that the others cannot.
    lacking = {n: sum(size for nodes, size, _ in short if n not in nodes) for n in sorted(rooms)}
    tightest = sorted(
        filter(lacking.get, lacking), key=lambda n: rooms[n].rebuild_bytes / lacking[n]
    )
    room_bytes, full = needed_bytes, list[str]()
    for count in range(1, len(tightest) + 1):
        others = set(tightest[count:])
        fitting = sum(rooms[name].rebuild_bytes for name in tightest[:count])
        fitting += sum(size * min(missing, len(others - nodes)) for nodes, size, missing in short)
        if fitting < room_bytes:
            room_bytes, full = fitting, tightest[:count]
    needed = f"New copies need {format_bytes(needed_bytes)}"
    if not full:
        room_bytes = min(UNLIMITED.free_bytes, sum(rooms[name].rebuild_bytes for name in tightest))
        room = "them" if room_bytes >= UNLIMITED.rebuild_bytes else format_bytes(room_bytes)
        return RoomCheck(needed_bytes, room_bytes, True, f"{needed}, and there is room for {room}.")
    each = [
        f"{n} can take {format_bytes(rooms[n].rebuild_bytes)}" for n in sorted(full[:NAMED_MAX])
    ]
    sentence = (
        f"{needed}, but there is room for only {format_bytes(room_bytes)} ({', '.join(each)})."
    )
    return RoomCheck(needed_bytes, room_bytes, False, sentence)

"""Finds the disks on which members have bodies, so that a repair reads each at its own pace."""

import hashlib
from collections.abc import Collection, Mapping
from typing import NamedTuple, TypedDict

from cluster.core.node import NodeInfo
from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, json_of, recent_failures, start_calls
from rs3gw.bodies import body_queue
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.core.disk_states import DiskState
from rs3gw.storage.disks import body_locations, disk_list

BODIES_MAX = 2000
SKIP_SECONDS = 10.0


class LocatedBodies(TypedDict):
    disks: dict[str, str]
    slow: list[str]
    disk_count: int


#: Answers from this node's table on which `disks` up to 2,000 bodies are, which of its disks are
#: `slow` or have failed, and its `disk_count`.
LOCATE_BODIES = Endpoint(
    "POST",
    "/_cluster/blobs/locate",
    request=json_of(list[str]),
    answer=json_of(LocatedBodies),
    timeout_seconds=5.0,
)


class MemberDisk(NamedTuple):
    """One of a member's `disk_count` disks; `disk_id` is "" if the member has not named it."""

    node_id: str
    disk_id: str = ""
    disk_count: int = 1
    is_slow: bool = False

    @property
    def key(self) -> str:
        """What stands for it in `HealingItem.disk`."""
        return _short_hash(self.node_id, self.disk_id)


def locate(
    nodes_by_body: Mapping[str, Collection[str]], peers: Collection[NodeInfo]
) -> dict[str, list[MemberDisk]]:
    """Return the disks of these peers that have each body, in the order in which to try them.

    Slow ones come last. The others share the bodies evenly, and in the same way each time.
    """
    requests = [
        (node, names)
        for node in peers
        if (names := [name for name, nodes in nodes_by_body.items() if node.node_id in nodes])
        if not recent_failures.is_failing(node.node_id, within_seconds=SKIP_SECONDS)
    ]
    answers = start_calls(LOCATE_BODIES, requests).wait().answers

    def disks_with(name: str) -> list[MemberDisk]:
        nodes = [node for node in peers if node.node_id in nodes_by_body[name]]
        disks = [_disk_of(name, node, answers.get(node.node_id)) for node in nodes]
        return sorted(disks, key=lambda disk: (disk.is_slow, _short_hash(name, disk.node_id)))

    return {name: disks_with(name) for name in nodes_by_body}


def _disk_of(sha256: str, node: NodeInfo, answer: LocatedBodies | None) -> MemberDisk:
    if answer is None:
        return MemberDisk(node.node_id, is_slow=True)
    disk_id, count = answer["disks"].get(sha256, ""), max(1, answer["disk_count"])
    return MemberDisk(node.node_id, disk_id, count, disk_id in answer["slow"])


def _short_hash(*words: str) -> str:
    return hashlib.sha256(" ".join(words).encode()).hexdigest()[:16]


@serve(LOCATE_BODIES)
def handle_locate_request(_: Caller, names: list[str]) -> LocatedBodies:
    disks, found = disk_list.all_disks(), dict[str, str]()
    for some in body_queue.batches(list(filter(is_hash, names[:BODIES_MAX]))):
        found |= body_locations.disks_of(some)
    return LocatedBodies(
        disks=found,
        slow=[disk.id for disk in disks if disk.state == DiskState.SLOW or not disk.is_working],
        disk_count=sum(disk.is_working for disk in disks),
    )

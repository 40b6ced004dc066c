"""Finds the node that has a disk or a job, and makes it the node of the command."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from rs3gw.command_line import invocation
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.node_owned import node_answers, node_choice
from rs3gw.command_line.node_owned.node_answers import Answer
from rs3gw.common.environment import minio_drives

DISKS = "/api/disks/"
# The ID of every node's data directory.
DATA_DIRECTORY = "data"


def choose_for_disk(name: str) -> None:
    """Choose the node of a disk. An ID means one disk in the region, but a path may not."""
    if name == DATA_DIRECTORY:
        node_choice.choose()
    elif "/" in name:
        node_choice.choose(lambda: _nodes_with_path(name))
    elif not node_choice.given_node() and _may_be_elsewhere(name):
        _choose_for_disk_id(name)
    else:
        node_choice.choose()


def _may_be_elsewhere(disk_id: str) -> bool:
    """Return whether to ask all nodes for a disk. A node's own disk needs no other node."""
    region = node_choice.region()
    if not (region.has_relay and region.has_peers):
        return False
    return region.is_balanced or not _disks_named(disk_id, invocation.api().send("GET", DISKS))


def _choose_for_disk_id(disk_id: str) -> None:
    answers = node_answers.ask(DISKS)
    nodes = [one["node"] for one in node_answers.rows_of(answers) if one["id"] == disk_id]
    if len(nodes) == 1:
        node_choice.name_node(nodes[0])
    elif nodes or not node_choice.region().is_balanced:
        node_choice.choose(lambda: nodes)
    else:
        unknown = [one.unknown for one in answers if one.unknown]
        missing = f"No node that answers has the disk {disk_id}. `rs3gw disks` lists them."
        raise RemoteError(" ".join([missing, *unknown]))


def _nodes_with_path(path: str) -> list[str]:
    nodes = possible_owners(node_answers.ask(DISKS), lambda found: _disks_named(path, found))
    if not nodes:
        raise RemoteError(f"No node has the disk {path}. `rs3gw disks` lists them.")
    return nodes


def possible_owners(answers: Sequence[Answer], has_it: Callable[[Any], object]) -> list[str]:
    """Return the nodes that have the item that a command names, and the nodes that may have it."""
    return [reply.node for reply in answers if reply.unknown or has_it(reply.answer)]


def find_disk(name: str) -> Any:
    """Return the chosen node's disk with this ID or path, or in `.rs3gw` on that drive."""
    disks = _disks_named(name, invocation.api().send("GET", DISKS))
    if not disks:
        node = invocation.options().get("node", "The node")
        raise RemoteError(f"{node} has no disk {name}. `rs3gw disks` lists them.")
    return disks[0]


def _disks_named(name: str, response: Mapping[str, Any]) -> list[Any]:
    paths, disks = minio_drives.disk_paths_for(name), response["results"]
    return [disk for path in paths for disk in disks if name == disk["id"] or path == disk["path"]]

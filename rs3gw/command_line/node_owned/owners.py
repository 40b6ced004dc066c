"""Finds the node that has a given disk or job, and chooses that node for the running command.

Disks and repair jobs belong to a single node of a region (a cluster). With this module, a command
such as `rs3gw disks drain ID` works without `--node`: it asks all nodes who has the disk, and has
`node_choice` send the command's further requests to that node.

`node_choice.name_node` chooses the given node. `node_choice.choose` chooses the node of `--node`,
or else the node that answers at the command's address. If that address is a load balancer
(`is_balanced`), it instead calls the function that it was given for the possible owners, and raises
`RemoteError` unless there is exactly one. An `Answer` has one node's JSON response in `answer`, or
in `unknown` a sentence that says why the node gave none.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from rs3gw.command_line import invocation
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.node_owned import node_answers, node_choice
from rs3gw.command_line.node_owned.node_answers import Answer
from rs3gw.common.environment import minio_drives

DISKS = "/api/disks/"
# The disk ID of a node's data directory. Unlike other disk IDs, it is the same on all nodes.
DATA_DIRECTORY = "data"


def choose_for_disk(name: str) -> None:
    """Choose the node that has the disk `name`, which is a disk ID or a path.

    A disk ID is unique in the region, so its node can be looked up. Several nodes may have a disk
    at the same path, so the nodes are searched for a path only if the command's address is a load
    balancer. `--node` always takes precedence.

    Raises:
        RemoteError: Behind a load balancer, no node or several nodes may have the disk.
    """
    if name == DATA_DIRECTORY:
        node_choice.choose()
    elif "/" in name:
        node_choice.choose(lambda: _nodes_with_path(name))
    elif not node_choice.given_node() and _may_be_elsewhere(name):
        _choose_for_disk_id(name)
    else:
        node_choice.choose()


def _may_be_elsewhere(disk_id: str) -> bool:
    """Return whether all nodes must be asked for the disk with this ID.

    They need not be asked if the command talks directly to a node that has the disk. They cannot be
    asked if the region has one node, or if the answering node cannot forward requests.
    """
    region = node_choice.region()
    can_ask_other_nodes = region.has_relay and region.has_peers
    if not can_ask_other_nodes:
        return False
    if region.is_balanced:
        return True
    disks_of_answering_node = invocation.api().send("GET", DISKS)
    return not _disks_named(disk_id, disks_of_answering_node)


def _choose_for_disk_id(disk_id: str) -> None:
    """Ask all nodes for their disks, and choose the node that has the disk with this ID.

    If not exactly one node has the disk, `node_choice.choose` decides as for any other action.
    Behind a load balancer, a disk that no node has is an error.
    """
    answers = node_answers.ask(DISKS)
    nodes = [disk["node"] for disk in node_answers.rows_of(answers) if disk["id"] == disk_id]
    if len(nodes) == 1:
        node_choice.name_node(nodes[0])
    elif nodes or not node_choice.region().is_balanced:
        node_choice.choose(lambda: nodes)
    else:
        problems = [reply.unknown for reply in answers if reply.unknown]
        missing = f"No node that answers has the disk {disk_id}. `rs3gw disks` lists them."
        raise RemoteError(" ".join([missing, *problems]))


def _nodes_with_path(path: str) -> list[str]:
    """Return the nodes that may have a disk at `path`. Raise `RemoteError` if there are none."""
    nodes = possible_owners(node_answers.ask(DISKS), lambda response: _disks_named(path, response))
    if not nodes:
        raise RemoteError(f"No node has the disk {path}. `rs3gw disks` lists them.")
    return nodes


def possible_owners(answers: Sequence[Answer], has_it: Callable[[Any], object]) -> list[str]:
    """Return the nodes whose answer satisfies `has_it`, and the nodes that did not answer.

    A node that did not answer may have the disk or job too, so it cannot be ruled out.
    """
    return [reply.node for reply in answers if reply.unknown or has_it(reply.answer)]


def find_disk(name: str) -> Any:
    """Return the chosen node's disk with the ID or path `name`, as the REST API describes it.

    Raises:
        RemoteError: The node has no such disk.
    """
    disks = _disks_named(name, invocation.api().send("GET", DISKS))
    if not disks:
        # The option "node" is the name of the chosen node, if one was chosen.
        node = invocation.options().get("node", "The node")
        raise RemoteError(f"{node} has no disk {name}. `rs3gw disks` lists them.")
    return disks[0]


def _disks_named(name: str, response: Mapping[str, Any]) -> list[Any]:
    """Return the disks in a node's list whose ID or path is `name`.

    On a drive that was taken over from MinIO, the disk is the folder `.rs3gw`. The path of the
    drive itself matches that disk too. A disk that matches by its ID is listed twice, which does no
    harm: the callers use only the first disk, or whether there is one.
    """
    # The paths are `name` itself, and the folder `.rs3gw` in it.
    paths, disks = minio_drives.disk_paths_for(name), response["results"]
    return [disk for path in paths for disk in disks if name == disk["id"] or path == disk["path"]]

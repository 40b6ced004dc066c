"""Finds the node that has a given disk or job, so that the user can leave out `--node`.

Disks and repair jobs belong to a single node of a region (a cluster), but a command's address may
lead to another node, or to a load balancer. So a command such as `rs3gw disks drain ID` first calls
`choose_for_disk`, which finds out which node has the disk. The commands for jobs do their own
search, and use only `possible_owners`.

To *choose* a node is to make all further requests of the command go to that node. The module
`node_choice` has two ways to do so:

- `name_node(node)` chooses the given node.
- `choose(find_owners)` chooses the node of `--node`. Without that option, it chooses the *answering
  node*, which is the node at the command's address. Behind a load balancer that node is random, so
  `choose` instead requires `find_owners()` to return exactly one node, or raises `RemoteError`.
  If `find_owners` is omitted, all nodes are candidates.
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
        RemoteError: The address is a load balancer, and the search finds no node or several nodes.
    """
    if name == DATA_DIRECTORY:
        node_choice.choose()
    elif "/" in name:
        # The name is a path. In the remaining cases it is a disk ID.
        node_choice.choose(lambda: _nodes_with_path(name))
    elif not node_choice.given_node() and _may_be_elsewhere(name):
        _choose_for_disk_id(name)
    else:
        node_choice.choose()


def _may_be_elsewhere(disk_id: str) -> bool:
    """Return whether to ask all nodes for the disk with this ID.

    The result is False if the command talks directly to a node that has the disk. It is also False
    if the region has no other nodes (`has_peers`), or if the answering node cannot forward requests
    to them (`has_relay`).
    """
    region = node_choice.region()
    can_ask_other_nodes = region.has_relay and region.has_peers
    if not can_ask_other_nodes:
        return False
    # `is_balanced` means that the command's address is a load balancer.
    if region.is_balanced:
        return True
    disks_of_answering_node = invocation.api().send("GET", DISKS)
    return not _disks_named(disk_id, disks_of_answering_node)


def _choose_for_disk_id(disk_id: str) -> None:
    """Ask all nodes for their disks, and choose the node that has the disk with this ID.

    If no node or several nodes have the disk, the answering node is chosen. Behind a load balancer,
    both of these cases raise `RemoteError` instead.
    """
    answers = node_answers.ask(DISKS)
    # `rows_of` joins the disks of all nodes into one list, and adds the field `node` to each disk.
    nodes = [disk["node"] for disk in node_answers.rows_of(answers) if disk["id"] == disk_id]
    if len(nodes) == 1:
        node_choice.name_node(nodes[0])
    elif nodes or not node_choice.region().is_balanced:
        node_choice.choose(lambda: nodes)
    else:
        # For a node that did not answer, `unknown` is a sentence that says why.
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

    Args:
        answers: One reply for each node. A reply has either the node's JSON response in `answer`,
            or in `unknown` the reason why the node did not answer.
        has_it: Returns a true value if a response lists the disk or job that is looked for.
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

"""Chooses the node that a command of the `rs3gw` command line acts on or reads from.

Some resources, such as disks and the audit log, belong to a single node of a region (a cluster). If
the command's `--url` is a load balancer, any node may receive a request, and an action such as
`rs3gw leave` must not hit a node by chance. So a command first chooses a node. Its REST client then
adds `?node=NAME` to such requests, and the receiving node *relays* (forwards) them to that node.

The user can name a node with `--node`. The default is the *answering node*: the node that responded
to the command's first request for the list of nodes. A command calls one of these functions:

- `name_node` chooses a node by its name.
- `choose_answering` chooses the node of `--node`, or else the answering node.
- `choose` does the same for an action, but refuses to act on a random node behind a load balancer.
- `show_all_nodes_or_choose_one` is for reading.

The module `invocation` describes the running command. A command is *local* if it calls this
machine's node without HTTP. `api()` is the command's REST client, and `options()` is a dict for its
state, in which this module sets these keys:

    "given_node"         the value of `--node`, not yet checked
    "region"             the cached list of nodes
    "node"               the name of the chosen node
    invocation.AT_NODE   a function that wraps the client, so that requests get `?node=`
    "advises_node"       whether commands that the output suggests get `--node NAME`
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property
from http import HTTPStatus

import click

from rs3gw.command_line import invocation
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.node_owned import address_kinds
from rs3gw.command_line.node_owned.address_kinds import Address, Node
from rs3gw.command_line.node_routes import AtNode
from rs3gw.common.releases import OLDEST_NEIGHBOUR

NODES = "/api/cluster/nodes"
# The value of `--node` that means all nodes of the region.
ALL = "all"
# How many requests are sent to find out whether an address leads to several nodes. With 8 requests,
# a balancer that picks one of two nodes at random is mistaken for a single node once in 256 times.
PROBES = 8


def _store_node(ctx: click.Context, _param: click.Parameter, name: str | None) -> None:
    """Store the value of `--node` in the command's shared options. This is a click callback."""
    # `--node "$UNSET"` must not mean the default node.
    if name == "":
        raise click.BadParameter("Give the name of a node; `rs3gw nodes` lists them.")
    if name:
        # This dict is the one that `invocation.options()` returns.
        ctx.find_root().ensure_object(dict)["given_node"] = name


# The option `--node`. Commands read its value with `given_node()`, not as a parameter.
NODE = click.Option(
    ["--node"],
    help="The node that it is about; for a list also `all`.",
    metavar="NAME",
    expose_value=False,
    callback=_store_node,
)


@dataclass(frozen=True)
class Region:
    """The nodes of the region, as the answering node has listed them.

    Attributes:
        nodes: The entries of `GET /api/cluster/nodes`. Empty if the user may not list the nodes.
        is_proxied: Whether that request has come through an HTTP proxy.
    """

    nodes: Sequence[Node]
    is_proxied: bool = False

    @property
    def names(self) -> list[str]:
        return sorted(node["node_id"] for node in self.nodes)

    @property
    def answering(self) -> str:
        """The name of the answering node, or "" if no entry of the list has `is_self`.

        That happens if the node has left the region, or if the user may not list the nodes.
        """
        return next((node["node_id"] for node in self.nodes if node["is_self"]), "")

    @property
    def has_relay(self) -> bool:
        """Whether the answering node can forward a request to the node that `?node=` names."""
        return bool(self.answering)

    @property
    def has_peers(self) -> bool:
        return len(self.nodes) > 1

    @cached_property
    def is_balanced(self) -> bool:
        """Whether the command's `--url` is a load balancer, and so may lead to any node.

        `address_kinds` first compares the URL with the addresses that the nodes announce. If that
        does not settle it, up to `PROBES` further requests show whether different nodes answer.
        """
        if invocation.is_local() or not self.has_peers:
            return False
        kind = address_kinds.kind_of(invocation.api().url, self.nodes, is_proxied=self.is_proxied)
        if kind is Address.UNKNOWN:
            return any(_read_region().answering != self.answering for _ in range(PROBES))
        return kind is Address.SHARED


def region() -> Region:
    """Return the region's nodes. They are requested once for each command, and then cached."""
    options = invocation.options()
    if "region" not in options:
        options["region"] = _read_region()
    cached_region: Region = options["region"]
    return cached_region


def _read_region() -> Region:
    """Request the list of nodes. Return an empty region if the user may not read the list.

    Raises:
        RemoteError: The node at `--url` is too old. It might ignore `?node=`, and act on itself.
    """
    try:
        response = invocation.api().send("GET", NODES)
    except RemoteError as error:
        # A user who may see only the buckets of their own teams may not list the nodes.
        if error.status != HTTPStatus.FORBIDDEN:
            raise
        return Region(())
    for node in response["nodes"]:
        is_too_old = node.get("level", 0) < OLDEST_NEIGHBOUR
        if node["is_self"] and is_too_old and not invocation.is_local():
            raise RemoteError(
                f"{node['node_id']} runs a release before {OLDEST_NEIGHBOUR.release}, which is too "
                "old for this command. Upgrade it, or use the command of its own release."
            )
    return Region(response["nodes"], response.get("is_proxied", False))


def given_node() -> str:
    """Return the value of `--node`, or "" if the option was not given."""
    return str(invocation.options().get("given_node", ""))


def is_this_machine() -> bool:
    """Return whether the command is local, and has chosen either no node or this machine's.

    Only then can the command do a background job, such as a scrub or a leave, in its own process
    instead of waiting for the node's worker.
    """
    name = invocation.options().get("node")
    return invocation.is_local() and (name is None or name == region().answering)


def chosen_name() -> str:
    """Return the name of the chosen node, or else of the node that answers."""
    name = invocation.options().get("node")
    # `region().answering` is no substitute for the status. If no node was chosen, the command has
    # either not needed the list of nodes, or that list lacks the answering node, as after a leave.
    return str(name or invocation.api().send("GET", "/api/cluster/status")["node_id"])


def show_all_nodes_or_choose_one() -> bool:
    """Decide whether a read-only command shows all nodes (True), or a single node (False).

    If the result is False, this call has also chosen the single node, with `choose_answering`.

    `--node all` and `--node NAME` decide the matter. Without `--node`:

    - A person at a terminal sees all nodes.
    - A script behind a load balancer sees all nodes, because the answering node would be random.
    - Any other script sees only the answering node.
    - As an exception, nobody sees all nodes if the answering node has no peers or cannot relay.

    Raises:
        RemoteError: `--node` names an unknown node, or needs a relay that the answering node lacks.
    """
    name = given_node()
    is_person = invocation.reader() is invocation.Reader.PERSON
    if name == ALL:
        if not region().has_relay:
            raise _cannot_relay_error()
        return True
    may_default_to_all = (
        not name and _needs_node_list() and region().has_relay and region().has_peers
    )
    if may_default_to_all and (is_person or region().is_balanced):
        return True
    choose_answering()
    return False


def _needs_node_list() -> bool:
    """Return whether the command should request the list of nodes in order to choose a node.

    A local command that a script has called without `--node` always means this machine's node, and
    needs no list. Every other command needs the list.
    """
    is_person = invocation.reader() is invocation.Reader.PERSON
    return is_person or bool(given_node()) or not invocation.is_local()


def choose(find_owners: Callable[[], Sequence[str]] | None = None) -> None:
    """Choose the node on which an action is carried out.

    This is the node of `--node`, or else the answering node. Behind a load balancer the answering
    node is random, so without `--node` the action goes ahead only if exactly one node can be meant.

    Args:
        find_owners: Returns the nodes that may have the disk or job which the command names. It is
            called only behind a load balancer, and must return at least one node or raise.
            Without it, any node may be meant.

    Raises:
        RemoteError: The user must say which node is meant, or the named node cannot be reached.
    """
    # The action is guarded against a random node if all of these hold, in the order of the code:
    # 1. The user has named no node.
    # 2. The command is not a local script, which always means this machine's node.
    # 3. The URL is a load balancer. This comes last, because finding out may take more requests.
    could_hit_random_node = not given_node() and _needs_node_list() and region().is_balanced
    if not could_hit_random_node:
        choose_answering()
        return
    # `find_owners` needs the relay to ask the other nodes. If it cannot run, any node may be meant.
    possible_nodes = find_owners() if find_owners and region().has_relay else region().names
    if len(possible_nodes) != 1:
        raise RemoteError(
            f"{invocation.api().url} leads to several nodes, so say which one you mean: add "
            f"{' or '.join(f'--node {name}' for name in possible_nodes)}. Nothing was changed."
        )
    name_node(possible_nodes[0])


def choose_answering() -> None:
    """Choose the node of `--node`, or else the answering node, even behind a load balancer.

    No node is chosen for a local script without `--node`, or if the answering node is unknown. The
    requests then have no `?node=`, so each concerns the node that receives it.
    """
    if name := given_node():
        name_node(name)
    elif _needs_node_list() and region().answering:
        _pin_requests_to(region().answering)


def name_node(name: str) -> None:
    """Choose the node `name`, after checking that it exists and that requests can reach it.

    Raises:
        RemoteError: `name` is `all` or unknown, or the answering node cannot relay. For a user who
            may not list the nodes, every name is unknown.
    """
    members = region()
    if name == ALL:
        raise RemoteError(f"This command needs one node: {', '.join(members.names)}.")
    if name not in members.names:
        listed = f" Its nodes are {', '.join(members.names)}." if members.names else ""
        raise RemoteError(f"The region has no node {name}.{listed}")
    if not members.has_relay:
        raise _cannot_relay_error()
    _pin_requests_to(name)


def _pin_requests_to(name: str) -> None:
    """Record `name` as the command's node, and make `invocation.api()` name it in requests."""
    options, has_peers = invocation.options(), region().has_peers
    options["node"] = name
    # If the region has peers, `AtNode` also names the node in error messages.
    options[invocation.AT_NODE] = lambda api: AtNode(api, name, has_peers, api.url)
    options["advises_node"] = has_peers


def _cannot_relay_error() -> RemoteError:
    """Return the error that says that the answering node cannot forward requests."""
    return RemoteError(
        "This node is no member of a region, and cannot pass a request on. Give --url the address "
        "of the node that you mean."
    )

"""Chooses the node that a command is about, so that no action goes to one that merely answered."""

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
from rs3gw.common.releases import Level, fallback_for

NODES = "/api/cluster/nodes"
ALL = "all"
# A balancer that picks one of two nodes by chance passes for a node once in 256 times.
PROBES = 8


def _store_node(ctx: click.Context, _param: click.Parameter, name: str | None) -> None:
    # `--node "$UNSET"` must not mean the default node.
    if name == "":
        raise click.BadParameter("Give the name of a node; `rs3gw nodes` lists them.")
    if name:
        ctx.find_root().ensure_object(dict)["given_node"] = name


NODE = click.Option(
    ["--node"],
    help="The node that it is about; for a list also `all`.",
    metavar="NAME",
    expose_value=False,
    callback=_store_node,
)


@dataclass(frozen=True)
class Region:
    """The nodes of the region, as the first node that has answered knows them."""

    nodes: Sequence[Node]
    is_proxied: bool = False

    @property
    def names(self) -> list[str]:
        return sorted(node["node_id"] for node in self.nodes)

    @property
    def answering(self) -> str:
        """The node that has answered; "" if it is no member any more, or does not tell."""
        return next((node["node_id"] for node in self.nodes if node["is_self"]), "")

    @property
    def older(self) -> list[str]:
        """The nodes whose release ignores the node that a request names."""
        return sorted(node["node_id"] for node in self.nodes if node.get("level", 0) < Level.V0_6_0)

    @property
    def has_relay(self) -> bool:
        return bool(self.answering) and self.answering not in self.older

    @property
    def has_peers(self) -> bool:
        return len(self.nodes) > 1

    @cached_property
    def is_balanced(self) -> bool:
        """Whether the command's `--url` is a load balancer, and so may lead to any node."""
        if invocation.is_local() or not self.has_peers:
            return False
        kind = address_kinds.kind_of(invocation.api().url, self.nodes, is_proxied=self.is_proxied)
        if kind is Address.UNKNOWN:
            return any(_read_region().answering != self.answering for _ in range(PROBES))
        return kind is Address.SHARED


def region() -> Region:
    options = invocation.options()
    if "region" not in options:
        options["region"] = _read_region()
    members: Region = options["region"]
    return members


def _read_region() -> Region:
    try:
        response = invocation.api().send("GET", NODES)
    except RemoteError as error:
        # Members of teams may not list the nodes.
        if error.status != HTTPStatus.FORBIDDEN:
            raise
        return Region(())
    return Region(response["nodes"], response.get("is_proxied", False))


def given_node() -> str:
    return str(invocation.options().get("given_node", ""))


def is_this_machine() -> bool:
    """Return whether the chosen node is this machine's, whose work the command can do itself."""
    name = invocation.options().get("node")
    return invocation.is_local() and (name is None or name == region().answering)


def chosen_name() -> str:
    """Return the name of the chosen node, or else of the node that answers."""
    name = invocation.options().get("node")
    return str(name or invocation.api().send("GET", "/api/cluster/status")["node_id"])


def lists_region() -> bool:
    """Return whether a command that only reads shows all nodes; if not, choose its one node.

    A person gets the region. A script gets the node that it has always got, unless its address is
    a balancer's, where that was a matter of chance.
    """
    name, is_person = given_node(), invocation.reader() is invocation.Reader.PERSON
    if name == ALL:
        if not region().has_relay:
            raise _too_old(region().answering)
        return True
    can_list = not name and _may_ask() and region().has_relay and region().has_peers
    if can_list and (is_person or region().is_balanced):
        return True
    choose_answering()
    return False


def _may_ask() -> bool:
    """Return whether the nodes matter. For a script on a node, they do only with `--node`."""
    is_person = invocation.reader() is invocation.Reader.PERSON
    return is_person or bool(given_node()) or not invocation.is_local()


def choose(find_owners: Callable[[], Sequence[str]] | None = None) -> None:
    """Choose the node of an action: that of `--node`, or the one whose own address was given.

    Args:
        find_owners: At a balancer, it returns the nodes that the action's argument may mean.
    """
    if not given_node() and _may_ask() and _is_upgraded_in_part() and region().is_balanced:
        choices = find_owners() if find_owners and region().has_relay else region().names
        if len(choices) != 1:
            raise RemoteError(
                f"{invocation.api().url} leads to several nodes, so say which one you mean: add "
                f"{' or '.join(f'--node {name}' for name in choices)}. Nothing was changed."
            )
        name_node(choices[0])
    else:
        choose_answering()


def choose_answering() -> None:
    """Choose the node of `--node`, or else stay with the node that has answered first."""
    if name := given_node():
        name_node(name)
    elif _may_ask() and region().answering:
        _use(region().answering)


def name_node(name: str) -> None:
    """Send all further requests for a node's things to this node, or refuse if that cannot be."""
    members = region()
    if name == ALL:
        raise RemoteError(f"This command needs one node: {', '.join(members.names)}.")
    if name not in members.names:
        listed = f" Its nodes are {', '.join(members.names)}." if members.names else ""
        raise RemoteError(f"The region has no node {name}.{listed}")
    _refuse_where_names_are_ignored(name)
    _use(name)


def _use(name: str) -> None:
    options, members = invocation.options(), region()
    options["node"] = name
    if members.has_relay:
        options[invocation.AT_NODE] = lambda api: AtNode(api, name, members.has_peers, api.url)
        options["advises_node"] = members.has_peers


@fallback_for(Level.V0_5_0)
def _is_upgraded_in_part() -> bool:
    """Return whether any node knows `?node=`. In a region of 0.5.0, commands work as they did."""
    return len(region().older) < len(region().nodes)


@fallback_for(Level.V0_5_0)
def _refuse_where_names_are_ignored(name: str) -> None:
    """Refuse a request that an older node could get, and would carry out for itself."""
    members = region()
    if members.older and members.is_balanced:
        raise RemoteError(
            f"{invocation.api().url} may lead to {', '.join(members.older)}, whose release cannot "
            f"pass a request on to {name}. Until all nodes are upgraded, give --url the address of "
            f"{name} itself. Nothing was changed."
        )
    if not members.has_relay and name != members.answering:
        raise _too_old(members.answering)


def _too_old(answering: str) -> RemoteError:
    return RemoteError(
        f"{answering or 'This node'} cannot pass a request on to other nodes. Upgrade it, or give "
        "--url the address of the node that you mean."
    )

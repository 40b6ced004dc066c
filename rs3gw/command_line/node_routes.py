"""Recognises the REST requests and commands that concern a single node, and adds that node's name.

Most resources, such as buckets, are the same on all nodes of a region (a cluster). Others, such as
disks and the audit log, are "node-owned": each node has its own. A request for a node-owned
resource takes `?node=NAME`, and whichever node receives the request forwards it to the named node.
The matching option of the command line is `--node`. A node's name is also called its ID.

After `node_owned.node_choice` has chosen the node for a command, this module adds the node's name
in two places. `AtNode` adds it to the command's requests. `naming_node` adds it to the commands
that a printed message advises the user to run next.
"""

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from rs3gw.command_line.client import Api, RemoteError

# The paths of the node-owned resources. A test compares them with the OpenAPI description.
_NODE_OWNED = re.compile(
    r"/api/(audit|comparisons|confirmation|deliveries|disks|events|evictions|failures|lanes"
    r"|notification-targets|quarantine|refusals|settings|tasks|unknown-files|work"
    r"|cluster/(healing|history|links|sync|nodes/[^/]+/leave))(/|$)"
    r"|/api/storage-classes/[^/]+/confirm-restore/?$"
    r"|/api/takeover(/check|/remove-files)?/?$"
)
# Notification targets belong to the region, so changing or testing a target has the same effect on
# every node. These requests are exceptions from `_NODE_OWNED`.
_CHANGE_OF_TARGET = re.compile(r"/api/notification-targets/[^/]+(/test)?/?$")
# The commands that need `--node`, as alternatives of a regular expression. The lookaheads exclude
# the subcommands that do not, such as `unknown-files export` and `takeover keep-keys`. A job
# belongs to a single node if its name has the form `KIND:ID`, as in `jobs pause scrub:3`.
_COMMANDS = (
    r"disks (?:add|drain|replace|remove)|unknown-files(?! paths| export)|takeover(?! \S*keys)"
    r"|jobs \w+ \w+:\d+|targets skip|scrub|confirm|leave|compare|rebalance"
)
# One of these commands with its arguments, between backticks.
_IN_BACKTICKS = rf"(?<=`)rs3gw (?:{_COMMANDS})\b[^`\n]*(?=`)"
# One of these commands after a colon, as in "Run: rs3gw scrub." The match goes up to the end of the
# line, without a final full stop.
_AFTER_COLON = rf"(?<=: )rs3gw (?:{_COMMANDS})\b[^`\n]*?(?=\.?$)"
# Finds the commands that a message advises.
_ADVISED = re.compile(f"{_IN_BACKTICKS}|{_AFTER_COLON}", re.MULTILINE)


def is_node_owned(method: str, path: str) -> bool:
    """Return whether the result of a request depends on the node that carries it out."""
    route, _, _query = path.partition("?")
    if method != "GET" and _CHANGE_OF_TARGET.match(route):
        return False
    return bool(_NODE_OWNED.match(route))


def naming_node(text: str, node_id: str) -> str:
    """Return `text` with `--node NODE_ID` appended to each single-node command that it advises.

    A node's messages advise commands such as `rs3gw scrub`. With the option, the user can copy such
    a command, and it acts on the right node whichever node receives the request. A command that
    already has `--node` is left alone.
    """

    def with_option(match: re.Match[str]) -> str:
        command = match.group()
        names_node = "--node" in command.split()
        return command if names_node else f"{command} --node {shlex.quote(node_id)}"

    return _ADVISED.sub(with_option, text)


@dataclass(slots=True)
class AtNode:
    """A wrapper of an API client that adds `?node=` to each request for a node-owned resource.

    Attributes:
        api: The wrapped client.
        node_id: The node that shall carry out these requests.
        has_peers: Whether the region has other nodes. If so, error messages name `node_id`.
        url: The address of the wrapped client, for messages.
    """

    api: Api
    node_id: str
    has_peers: bool
    url: str = ""

    def send(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, Any] | None = None,
        body: Any = None,
        allows_bytes: bool = False,
    ) -> Any:
        """Send a request through the wrapped client, and return the decoded response.

        All arguments are passed on as they are, except that `node` may be added to `query`.

        Raises:
            RemoteError: The request has failed. In a region with several nodes, an HTTP error for a
                node-owned resource starts with the node's name, and its advice includes `--node`.
        """
        if not is_node_owned(method, path):
            return self.api.send(method, path, query=query, body=body, allows_bytes=allows_bytes)
        # `node_id` replaces any `node` that the query has already.
        query_with_node = {**(query or {}), "node": self.node_id}
        try:
            return self.api.send(
                method, path, query=query_with_node, body=body, allows_bytes=allows_bytes
            )
        except RemoteError as error:
            # Without an HTTP status, the error concerns the address that the client has called, and
            # not the named node.
            if not self.has_peers or not error.status:
                raise
            prefix = "" if error.message.startswith(self.node_id) else f"{self.node_id}: "
            message = prefix + naming_node(error.message, self.node_id)
            raise RemoteError(message, code=error.code, status=error.status) from None

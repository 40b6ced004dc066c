"""Knows which requests and commands are about one node, and names that node in them."""

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from rs3gw.command_line.client import Api, RemoteError

# A test compares these with the OpenAPI description.
_NODE_OWNED = re.compile(
    r"/api/(audit|comparisons|confirmation|deliveries|disks|events|evictions|failures|lanes"
    r"|notification-targets|quarantine|refusals|settings|tasks|unknown-files|work"
    r"|cluster/(healing|history|links|sync|nodes/[^/]+/leave))(/|$)"
    r"|/api/storage-classes/[^/]+/confirm-restore/?$"
    r"|/api/takeover(/check|/remove-files)?/?$"
)
# Every node does the same for these, because targets belong to the region.
_CHANGE_OF_TARGET = re.compile(r"/api/notification-targets/[^/]+(/test)?/?$")
_COMMANDS = (
    r"disks (?:add|drain|replace|remove)|unknown-files(?! paths| export)|takeover(?! \S*keys)"
    r"|jobs \w+ \w+:\d+|targets skip|scrub|confirm|leave|compare|rebalance"
)
# A command in a text stands between backticks, or at the end of its line after a colon.
_ADVISED = re.compile(
    rf"(?<=`)rs3gw (?:{_COMMANDS})\b[^`\n]*(?=`)|(?<=: )rs3gw (?:{_COMMANDS})\b[^`\n]*?(?=\.?$)",
    re.MULTILINE,
)


def is_node_owned(method: str, path: str) -> bool:
    """Return whether the result of a request depends on the node that carries it out."""
    path = path.partition("?")[0]
    is_of_region = method != "GET" and _CHANGE_OF_TARGET.match(path)
    return bool(_NODE_OWNED.match(path)) and not is_of_region


def naming_node(text: str, node_id: str) -> str:
    """Add `--node` to the commands that a text about one node advises."""

    def with_option(command: re.Match[str]) -> str:
        is_named = "--node" in command[0].split()
        return command[0] if is_named else f"{command[0]} --node {shlex.quote(node_id)}"

    return _ADVISED.sub(with_option, text)


@dataclass(slots=True)
class AtNode:
    """An API that names one node in each request for something that belongs to a node.

    Attributes:
        has_peers: Whether the region has other nodes, so that errors must name this one.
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
        if not is_node_owned(method, path):
            return self.api.send(method, path, query=query, body=body, allows_bytes=allows_bytes)
        named = {**(query or {}), "node": self.node_id}
        try:
            return self.api.send(method, path, query=named, body=body, allows_bytes=allows_bytes)
        except RemoteError as error:
            # Without a status, the error is about the address and not about the node.
            if not (self.has_peers and error.status):
                raise
            lead = "" if error.message.startswith(self.node_id) else f"{self.node_id}: "
            message = lead + naming_node(error.message, self.node_id)
            raise RemoteError(message, code=error.code, status=error.status) from None

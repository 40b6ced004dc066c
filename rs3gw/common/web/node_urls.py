"""Builds the URLs of admin pages that name a node, such as `/admin/node/node-1/replication/lane/`.

Behind a load balancer, any node may get a request. A URL that names a node shows the same page
whichever node gets it, because `cluster.relay` forwards the request to the named node.
"""

import re

ADMIN = "/admin/"
_NAMED = re.compile(rf"{ADMIN}node/[^/]+/")


def at_node(url: str, node_id: str) -> str:
    """Return the address of an admin page at a node; the same address if `node_id` is empty."""
    if not node_id:
        return url
    return f"{ADMIN}node/{node_id}/{without_node(url).removeprefix(ADMIN)}"


def without_node(url: str) -> str:
    """Return the address of an admin page without the node that the address names, if any."""
    named = _NAMED.match(url)
    return ADMIN + url[named.end() :] if named else url

"""Builds the URLs of admin pages that name a node, such as `/admin/node/node-1/replication/lane/`.

Behind a load balancer, any node may get a request. A URL that names a node shows the same page
whichever node gets it, because `cluster.relay` forwards the request to the named node.
"""

import re

ADMIN = "/admin/"
# Matches the start of a URL that names a node, such as `/admin/node/node-1/`.
_NAMED = re.compile(rf"{ADMIN}node/[^/]+/")


def at_node(url: str, node_id: str) -> str:
    """Return the URL of an admin page with this node in it, in place of any other node.

    For example, `/admin/x/` becomes `/admin/node/node-1/x/`. An empty `node_id` changes nothing.
    """
    if not node_id:
        return url
    return f"{ADMIN}node/{node_id}/{without_node(url).removeprefix(ADMIN)}"


def without_node(url: str) -> str:
    """Return the URL of an admin page without its part `node/NODE_ID/`, if it has that part."""
    named = _NAMED.match(url)
    return ADMIN + url[named.end() :] if named else url

"""Forwards a request to the admin or the REST API to the node whose data the request concerns.

Disks, replication queues (lanes), events and the audit log belong to one node, but behind a load
balancer any node of the region may receive a request. So a request for such data names its node.
The receiving node checks the login and relays the request, and the named node runs the view with
the same person's rights. No other node ever answers in its place.

How to use the relay:

- **REST.** A view that derives from `node_views.NodeOwnedView` takes `?node=NAME`, and for GET also
  `?node=all`.
- **An admin page or button of one node** is registered with `@page(..., of_node=True)`. Link to it
  with `node_urls.at_node(url, node_id)`, the template filter `at_node`, or `Button(node=...)`.
  While a node answers such an address, `reverse()` and `{% url %}` name that node in the addresses
  of all node-owned pages. Messages and redirects work as usual. There is no session.
- **An admin list of rows that each node has for itself** derives from
  `region_lists.NodeOwnedAdmin`.
- **A page for the whole region** collects the nodes' data with `cluster.region_pages` or `ask_all`,
  and sends a form to each node with `post_to_all`.
"""

from cluster.relay.sending import (
    NodeAnswer,
    NodeUnavailable,
    NoSuchNode,
    ask_all,
    forward,
    is_relayed,
    post_to_all,
)

__all__ = [
    "NoSuchNode",
    "NodeAnswer",
    "NodeUnavailable",
    "ask_all",
    "forward",
    "is_relayed",
    "post_to_all",
]

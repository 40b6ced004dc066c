"""Carries a request for something that belongs to one node to that node, with the person's rights.

Disks, lanes, events and the audit log belong to a node, but behind a load balancer any node may get
a request. So such a request names its node, and is never answered by another one.

- **REST.** A view that derives from `node_views.NodeOwnedView` takes `?node=NAME`, and for GET also
  `?node=all`.
- **An admin page or button of one node** is registered with `@page(..., of_node=True)`. Link to it
  with `node_urls.at_node(url, node_id)`, the template filter `at_node`, or `Button(node=...)`.
  While a node answers such an address, `reverse()` and `{% url %}` name that node in the addresses
  of all node-owned pages. Messages and redirects work as usual. There is no session.
- **A list of node-owned rows** derives from `region_lists.NodeOwnedAdmin`.
- **A page for the whole region** gathers with `cluster.region_pages` or `ask_all`, and acts on each
  node with `post_to_all`.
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

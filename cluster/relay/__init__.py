"""Forwards a request for an admin page or for the REST API to the node that has the data.

A region is a cluster of nodes. Some data is *node-owned*: each node has its own disks, replication
queues, events and audit log. But behind a load balancer, any node of the region may receive a
request. So a request for such data names its node. The receiving node checks the login and forwards
("relays") the request, and the named node runs the view with the same person's rights. No other
node ever answers in place of the named node.

This file only exports the main names of the submodule `sending`. `forward` relays a request to one
node, and raises `NoSuchNode` or `NodeUnavailable` if that is not possible. `is_relayed` tells a
view whether its request came through the relay.

Most code calls neither function, and uses one of the following helpers. `node_views`, `node_urls`
and `region_lists` are submodules of this package.

- **A REST view.** Derive it from `node_views.NodeOwnedView`. The view then accepts `?node=NAME`,
  and for GET also `?node=all`.
- **An admin page or button of one node.** Register its view with `@page(..., of_node=True)` from
  `rs3gw.common.web.pages`. The page then also has an address that names a node,
  `/admin/node/NAME/...`. Django's messages and redirects work there as usual, but a relayed request
  has no Django session.
- **A link to such a page.** Use `node_urls.at_node(url, node_id)`, the template filter `at_node`,
  or `Button(node=...)` from `rs3gw.common.web.buttons`. Links between the pages of one node need
  none of these: while a node renders such a page, Django's `reverse()` and `{% url %}` add that
  node's name.
- **An admin list of a table that each node has for itself.** Derive its admin class from
  `region_lists.NodeOwnedAdmin`.
- **A page for the whole region.** Collect the data of all nodes with `cluster.region_pages` or
  `ask_all`, which returns one `NodeAnswer` for each node. Send a form to every node with
  `post_to_all`.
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

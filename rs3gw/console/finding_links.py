"""Makes the buttons of a finding lead to the node that has found the problem.

A finding is a problem that the admin's overview lists, with buttons to the pages that deal with it.
Some of those pages show only what one node has, such as its disks. Behind a load balancer, the
click may reach any node. So the overview calls `with_node_links`, which sets `Button.node`. Such a
button links to `/admin/node/NAME/...`, and whichever node gets that request forwards it to NAME.
"""

from dataclasses import replace

from rs3gw.common.web import node_urls, pages
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core.condition import Finding
from rs3gw.console.page_catalog import url_of

# Most pages that show a single node's data register their paths in `pages.node_owned_routes`. These
# are the URL names of the pages that show such data too, but are not registered there.
PAGES_WITH_A_NODE_VIEW = (
    "admin:lost-objects",
    "admin:minio",
    "admin:refusals",
    "admin:tasks",
    "admin:unknown_files",
)


def with_node_links(finding: Finding) -> Finding:
    """Return a copy of the finding, with `finding.node` set in each button that lacks a node."""
    buttons = [
        replace(button, node=finding.node) if _lacks_node(button) else button
        for button in finding.buttons
    ]
    return replace(finding, buttons=buttons)


def _lacks_node(button: Button) -> bool:
    """Return whether a button leads to a page of a single node, but names no node yet."""
    # `button.page` is a URL name, but `node_owned_routes` has paths relative to `/admin/`.
    route = url_of(button.page).removeprefix(node_urls.ADMIN)
    is_owned = button.page in PAGES_WITH_A_NODE_VIEW or route in pages.node_owned_routes
    return is_owned and not button.node

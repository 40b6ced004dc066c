"""Makes the buttons of a finding lead to the node that has found the problem.

A finding is a problem that the admin's overview lists, with buttons to the pages that deal with it.
Some of those pages show only what one node has, such as its disks. Behind a load balancer, the
click may reach any node, so the address of such a page must name the right node.
"""

from dataclasses import replace

from rs3gw.common.web import node_urls, pages
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core.condition import Finding
from rs3gw.console.page_catalog import url_of

# Pages that are not registered as belonging to a node, but show what a single node has.
PAGES_WITH_A_NODE_VIEW = (
    "admin:lost-objects",
    "admin:minio",
    "admin:refusals",
    "admin:tasks",
    "admin:unknown_files",
)


def with_node_links(finding: Finding) -> Finding:
    """Return the finding with its node filled in, in each button that needs a node."""
    buttons = [
        replace(button, node=finding.node) if _lacks_node(button) else button
        for button in finding.buttons
    ]
    return replace(finding, buttons=buttons)


def _lacks_node(button: Button) -> bool:
    """Return whether a button leads to a page of a single node, but names no node yet."""
    route = url_of(button.page).removeprefix(node_urls.ADMIN)
    is_owned = button.page in PAGES_WITH_A_NODE_VIEW or route in pages.node_owned_routes
    return is_owned and not button.node

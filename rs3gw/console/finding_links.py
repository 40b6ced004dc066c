"""Points the links of a finding at the node that has found it.

Behind a load balancer, the next request may reach another node than the one that drew the page.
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
    """Return the finding with its node named in each link to something that a node owns."""
    buttons = [
        replace(button, node=finding.node) if _lacks_node(button) else button
        for button in finding.buttons
    ]
    return replace(finding, buttons=buttons)


def _lacks_node(button: Button) -> bool:
    route = url_of(button.page).removeprefix(node_urls.ADMIN)
    is_owned = button.page in PAGES_WITH_A_NODE_VIEW or route in pages.node_owned_routes
    return is_owned and not button.node

"""Finds nodes in the search of the top bar."""

from collections.abc import Iterator

from django.urls import reverse

from cluster import selectors
from rs3gw.common.search import Hit, finder


@finder("Nodes", icon="node", right="cluster.view_node", rank=30)
def nodes(text: str) -> Iterator[Hit]:
    wanted, page = text.casefold(), reverse("admin:cluster_node_changelist")
    for node in selectors.members():
        if wanted in node.node_id.casefold() or wanted in node.address.casefold():
            yield Hit(title=node.node_id, url=f"{page}?q={node.node_id}", note=node.state.value)

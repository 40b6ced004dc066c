"""Admin pages of the cluster."""

from cluster.admin import node_pages, nodes, tokens

__all__ = ["node_pages", "nodes", "tokens"]

"""Registers the admin's pages for the region's nodes and for the tokens that admit new nodes."""

from cluster.admin import node_pages, nodes, tokens

__all__ = ["node_pages", "nodes", "tokens"]

"""Admin pages of the cluster."""

from cluster.admin import nodes, tokens

__all__ = ["nodes", "tokens"]

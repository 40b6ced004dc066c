"""Starts a node, which is one running server of this object store.

Every command that starts a node goes through three steps, which `starting` drives: `gathering`
collects facts about the node's folders and database (the evidence), `core.verdict` decides what to
do (the verdict), and `carrying_out` does it. See docs/reference/starts.md.
"""

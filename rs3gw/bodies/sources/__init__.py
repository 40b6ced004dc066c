"""Reads the bytes of an object (its body) from wherever they are.

Begin with `source_order`, which asks this node, the other nodes, backups and other regions in turn.
"""

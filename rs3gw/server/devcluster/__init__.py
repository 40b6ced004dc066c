"""Runs a whole cluster on one machine, for the demo, for development and for tests.

`node_layout` plans the nodes and their ports, and `control` starts and stops them.
"""

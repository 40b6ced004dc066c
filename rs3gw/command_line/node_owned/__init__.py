"""Lets commands reach things that belong to one node, such as its disks and its audit log.

`node_choice` chooses the node that a command is about, and `node_answers` asks all nodes.
"""

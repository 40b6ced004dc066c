"""Tests a backup by restoring it as a node that can change nothing outside itself.

`rehearsal_node` makes that node, and `object_check` reads all its objects.
"""

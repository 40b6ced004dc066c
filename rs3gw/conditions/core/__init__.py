"""Declares the conditions, which are the kinds of problems that a node can detect.

A finding says that a condition holds now. `condition` defines both, `declared` lists all
conditions, and `finding_lists` merges the findings of several nodes. Nothing here does I/O.
"""

"""Holds back mass deletes between regions until an operator decides about them.

This keeps a mistake in one region from emptying the copy too. `delete_counts` counts the deletes
and holds those above the limit, and `held_deletes` carries out the operator's decision.
"""

"""Manages mirrors: agreements by which a paired region keeps a copy of all buckets and accounts.

Begin with `mirror_steps`, in which an admin offers, accepts and ends a mirror. `mirror_rules` gives
each bucket its replication rule. README.md lists the special cases.
"""

"""Lets an operator see and decide conflicts, which are concurrent writes of one key.

Begin with `resolving`. The conflicts themselves are found and recorded by `rs3gw.storage`.
"""

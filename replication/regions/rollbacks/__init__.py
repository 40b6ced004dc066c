"""Finds out from paired regions that this one has gone back in time, and fetches what it has lost.

That happens when a snapshot is put back. `at_start` asks, and `fetching` catches up.
"""

"""Adds, pairs, tests and removes remote regions.

Two regions are paired when they know each other's addresses and share a key. `pairing` sets that
up, `connecting` tests a connection, and `region_writes` saves a region for all nodes here.
"""

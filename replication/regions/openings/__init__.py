"""Lets an admin open a bucket of this region to an account of a paired region.

`services` opens and closes buckets, and `selectors` prepares the openings for display.
"""

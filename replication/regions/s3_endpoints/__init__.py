"""Replicates to a region that is an S3 endpoint of any provider, and compares the copies there.

Such a region takes no events, so it gets the newest state of each changed key. Begin with `sender`,
which calls `key_sync` for each key. `listing_comparison` compares a bucket with its copy.
"""

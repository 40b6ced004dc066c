"""Replicates buckets between regions, with one folder for each feature.

A region is a group of nodes with its own membership and index. Begin with `connections`, which
pairs two regions, and `rules`, which say what is copied. `sending` sends the changes that a rule
selects, and `gate` checks them at the receiving region. `mirrors` and `failover` build on these.
`agreed` and `core` lie below all features.
"""

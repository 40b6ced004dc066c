"""Stores and reads what this region has agreed with other regions: keys, rules and mirrors.

The other folders of `replication.regions` build on this one. `definitions` declares the replicated
settings for regions, rules and pairings, `pairing_keys` reads the keys that two regions share, and
`mirror_terms` looks up the mirrors.
"""

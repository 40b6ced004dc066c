"""Stores the changes that begin on this node, and waits until enough other nodes have them.

Begin with `object_writes`, which commits an object together with its event in the log.
`write_modes` then waits for no other node, for a majority or for all. `bucket_writes` and
`register_writes` change buckets and replicated settings.
"""

"""Makes backups of a whole region, reads from them, and restores the region.

`region_run` makes one backup. `first_node` brings a lost region back as one node, and
`object_restore` brings back a bucket, a folder or an object.
"""

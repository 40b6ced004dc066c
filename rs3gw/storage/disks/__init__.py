"""Keeps the bytes of objects (bodies) as files on this node's disks.

Begin with `blobs`, which stores and opens the file of a body. `disk_list` stores which disks of
`RS3GW_BODY_DIRS` the node has, and `disk_probes` keeps their states current. All access to them
goes through `disk_threads`, so that a hanging disk blocks nothing else. `body_locations` records
which disk has a body.
"""

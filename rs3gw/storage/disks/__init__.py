"""The disks of `RS3GW_BODY_DIRS`.

`disk_list` stores which disks the node has, and `disk_probes` keeps their states current. All
access goes through `disk_threads`, so that a hanging disk blocks nothing else. `body_locations`
records which disk has a body.
"""

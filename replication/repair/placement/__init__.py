"""Keeps the map that says which nodes store the bytes of which objects.

`map_versions` stores a new version when the region changes. `move_previews` and `room_checks` say
what a change would move and whether it fits, and `node_maintenance` keeps the region from
rebuilding the data of a node that is down on purpose.
"""

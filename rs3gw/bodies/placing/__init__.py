"""Stores the files of a body at their places, before anything refers to it.

`arriving_bodies` is the door for a new body, `async_writes` for one that only this node has, and
`stored_bodies` for one that a new object shares. All use the `placer`, which asks
`core.write_plans` for a set of files, sends it with a `file_stream`, and asks again until nothing
is left to do. `own_files` is what each node does with its share, and `file_endpoints` how the
others reach that. Concurrent bodies for one member gather in `shared_requests`.
"""

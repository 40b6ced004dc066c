"""Stores the files of a body on their nodes and disks, before an object refers to the body.

A body is the stored bytes of an object. Its files are whole copies, or pieces of an erasure code.
The package has three entry points:

- `arriving_bodies` stores a new body while it arrives.
- `async_writes` distributes a body that so far only this node has.
- `stored_bodies` completes the files of an existing body that a new object shares.

All three use the `placer`. It asks `core.write_plans` for a set of files, sends the files through a
`file_stream`, and asks again until nothing is left to do. `own_files` writes this node's files.
`member_files` asks another node to do the same, with the requests in `file_endpoints`, and
`shared_requests` batches concurrent bodies for one node into one request.
"""

"""Decides where the bytes of objects (bodies) belong, as pure functions without I/O.

`write_plans` chooses the files of a new body. For a stored body, `body_steps` compares
`present_files` with `wanted_files`, and returns the next repair. `shard_map` assigns bodies to
nodes.
"""

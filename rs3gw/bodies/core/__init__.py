"""Decides where the bytes of objects (bodies) belong, as pure functions without I/O.

The main modules are:

- `shard_map` assigns bodies to nodes.
- `write_plans` chooses the files of a new body.
- `body_steps` returns the next repair of a stored body. It compares the files that the body has
  (module `present_files`) with the files that it should have (module `wanted_files`).
"""

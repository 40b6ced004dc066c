"""Makes the decisions of the object store, as pure functions without I/O or a clock.

Begin with `objects`, which defines an entry of the index, and `siblings`, which merges concurrent
writes of a key. `erasure_code` and `pieces` cut an object's bytes into pieces.
"""

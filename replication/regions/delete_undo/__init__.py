"""Undoes, in the background, the deletes that `replication.regions.kept_deletes` has kept.

A wave is a run of deletes in one bucket without a long pause. `tasks` counts, undoes and releases
the waves, and `undoing` hands the kept versions to the region that takes the bucket's writes.
"""

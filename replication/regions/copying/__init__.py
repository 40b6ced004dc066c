"""Copies buckets to other regions, compares them with their copies, and removes copies.

`job_scheduler` runs the jobs. `copy_jobs` takes each bucket through a `bucket_pass`, in which
`differing_spans` finds keys by sums and `compare_and_copy` compares them. `single_object` copies
one object, and `copy_removal` deletes copies of objects that were deleted here or no longer match a
rule. `local_versions` reads the local index, and `remote_index` queries the index of the other
region, where `copy_answers` and `sum_answers` respond.
"""

"""Copying buckets to other regions, comparing them with their copies, and removing copies.

`worker` runs the jobs. `walk` goes over a bucket in the order of its keys, `single_object` copies
one object, and `removal` deletes what was deleted here or no longer matches a rule. `originals` is
what this region holds, `remote_index` what another region says that it holds.
"""

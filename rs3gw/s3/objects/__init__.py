"""Implements S3's operations on objects, and the jobs that change many objects at once.

Begin with `put`, `read` and `delete`. They handle the protocol, and leave the changes themselves to
`replication.log.writes`. `bulk_jobs` is the base of the jobs.
"""

"""Implements GetBucketReplication, PutBucketReplication and DeleteBucketReplication.

Begin with `operations`. `core` converts between S3's documents and the rules of
`replication.core.rules`.
"""

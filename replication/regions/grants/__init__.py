"""Manages grants, which let an account name a region or an S3 endpoint in PutBucketReplication.

Begin with `services`, which grants and revokes destinations.
"""

"""Replication rules in S3's API: Get, Put and DeleteBucketReplication."""

"""Grants: the regions and endpoints that an account may name in PutBucketReplication."""

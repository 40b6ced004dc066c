"""The notification configuration of a bucket in S3."""

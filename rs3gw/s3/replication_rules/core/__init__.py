"""Converts between S3's replication documents and the rules of rs3gw, without any I/O."""

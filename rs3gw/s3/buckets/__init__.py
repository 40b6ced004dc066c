"""Implements S3's operations on buckets and their settings; begin with `operations`."""

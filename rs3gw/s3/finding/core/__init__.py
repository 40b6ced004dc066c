"""Compares names and adds up sizes for the search of a bucket, without any I/O."""

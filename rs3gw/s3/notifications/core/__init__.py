"""Reads and writes the XML of a bucket's notification configuration, without any I/O."""

"""Decisions about MinIO's files, without I/O."""

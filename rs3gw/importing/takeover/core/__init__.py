"""Decides which of MinIO's files may be removed after a takeover, without any I/O."""

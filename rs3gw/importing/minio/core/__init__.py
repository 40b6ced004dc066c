"""Converts MinIO's policies, settings and notification rules to those of rs3gw, without any I/O."""

"""Plans imports, compares versions and decodes MinIO's metadata, as pure functions without I/O."""

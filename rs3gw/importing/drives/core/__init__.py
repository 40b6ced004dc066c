"""The formats on MinIO's drives."""

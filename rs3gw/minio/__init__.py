"""Moving from MinIO: its exports become buckets, settings, users, groups and policies here."""

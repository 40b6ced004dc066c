"""Real nodes beside MinIO and other S3 servers."""

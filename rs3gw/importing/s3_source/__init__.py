"""Reads a bucket at an S3 server of any provider, as the source of an import.

`source_bucket` is the source itself. It uses `minio_admin_api` for the keys that MinIO leaves out
of its S3 listings. Both modules load boto3, so import them only where a server is contacted.
"""

"""Imports buckets from S3 servers of any provider.

`imports` starts the jobs and walks the source's listing, and `storing` saves the objects. `history`
keeps version ids, dates and locks for exact imports. `read_through` fetches a key that a client
asks for before it has arrived. `source` connects to the server; it is imported only when needed,
because boto3 is large. `minio_admin_api` finds the keys that MinIO does not list.
"""

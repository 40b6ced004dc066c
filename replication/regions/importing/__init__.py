"""Imports buckets from S3 servers of any provider.

`import_jobs` starts the jobs and walks the source's listing, and `fetched_objects` saves the
objects. `exact_versions` keeps version ids, dates and locks for exact imports. `read_through`
fetches a key that a client asks for before it has arrived. `source_bucket` connects to the server;
it is imported only when needed, because boto3 is large. `minio_admin_api` finds the keys that MinIO
does not list.
"""

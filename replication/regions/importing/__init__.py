"""Imports buckets from S3 servers of any provider, and from the drives of a stopped MinIO.

`import_jobs` starts and ends the jobs, `import_runs` walks a source's listing, and
`fetched_objects` saves the objects. `exact_versions` keeps version ids, dates and locks for exact
imports. `fetch_on_read` fetches a key that a client asks for before it has arrived, and
`whole_listings` lists it.

`import_source` says what a source must do. `source_bucket` is the one for a server, with
`minio_admin_api` for the keys that MinIO does not list; `drives` is the other.
"""

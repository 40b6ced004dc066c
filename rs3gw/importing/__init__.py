"""Imports buckets from other S3 servers, and moves a whole MinIO into this region.

Each folder builds on the folders that are listed after it:

- `minio` imports MinIO's users, policies, bucket settings and notification targets. It also has the
  pages and the REST API of a move from MinIO, and begins a takeover when a node starts.
- `takeover` has the jobs that end a takeover of MinIO's drives: the check of the copied objects,
  and the removal of MinIO's files.
- `buckets` has the job that imports one bucket, and serves the objects that have not arrived yet.
- `s3_source` reads a bucket at an S3 server of any provider, and `drives` reads a bucket from the
  drives of a stopped MinIO. These are the two sources of an import.
- `objects` says what a source must offer, and stores the versions that an import has fetched.
- `core` decides what happens to each key, and parses MinIO's metadata.

This package lies above `rs3gw.s3`, which reaches it through `rs3gw.s3.imported_objects`.
"""

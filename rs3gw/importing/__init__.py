"""Imports buckets from other S3 servers, and moves a whole MinIO into this region (cluster).

An *import* copies one bucket from a source, while clients already use the bucket here. The source
is either a running S3 server, or the drives of a stopped MinIO. In a *takeover*, a node starts on
such drives, and imports all their buckets and users.

Each subpackage builds on those that are listed after it:

- `minio` imports MinIO's users, policies, bucket settings and notification targets. It also has the
  admin pages and the REST API for a move from MinIO, and begins a takeover when a node starts.
- `takeover` has the two jobs that end a takeover: one verifies the copied objects, and the other
  deletes MinIO's files.
- `buckets` has the job that imports one bucket. While that job runs, this subpackage also lets
  clients read the objects that are still only at the source.
- `s3_source` reads a bucket from an S3 server, and `drives` reads a bucket from MinIO's drives.
- `objects` defines the interface of a source, and stores the object versions fetched from a source.
- `core` decides what an import does with each object key, and parses MinIO's metadata.

This package depends on `rs3gw.s3`, so `rs3gw.s3` must not depend on this package. S3 requests reach
the code here through the callbacks that `rs3gw.s3.imported_objects` declares.
"""

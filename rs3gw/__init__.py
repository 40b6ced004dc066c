"""An S3-compatible object store for several nodes and regions.

This package has the S3 endpoint (`s3`), the storage (`storage`, `bodies`), the admin (`console`)
and the processes of a node (`server`). The packages `cluster` and `replication` add the membership
and the copying of changes. Begin with docs/internals/architecture.md, which shows the layers and
follows one write through them.
"""

"""Reads the drives of a stopped MinIO as a source of imports, and never writes to MinIO's files.

`volume` finds the drives and the versions of a key, and `version_reads` their bytes. `scan` lists
all versions in `minio_catalog`, from which `drive_source` answers an import. `traces` notices that
MinIO has run. `docs/internals/minio-drives.md` describes the files.
"""

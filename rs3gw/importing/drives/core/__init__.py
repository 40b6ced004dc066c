"""Decodes and verifies the files that MinIO keeps on its drives, without any I/O.

docs/internals/minio-drives.md describes the formats.
"""

"""Imports the buckets, settings, users, groups and policies of a MinIO server into rs3gw.

There are two ways to import them:

- From a running MinIO: `services` reads the export files that an operator uploads.
- From the drives of a stopped MinIO: `volume_survey` checks that the drives can be imported, and
  `volume_import` then creates the buckets and users and starts copying the objects.
"""

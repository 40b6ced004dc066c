"""Checks and describes the users of S3 and their records, as pure functions without I/O."""

"""Keeps the audit log, which records who changed what, when and from where.

Begin with `services`, which appends entries and checks the chain of hashes that links them. The
entries come from `middleware` (the admin and REST), `key_requests` (S3 and IAM) and
`command_recording` (commands).
"""

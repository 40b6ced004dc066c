"""Implements S3's lifecycle rules, which delete old versions and abort old uploads.

`operations` reads and stores the rules, `schedule_updates` keeps track of when each key is due, and
`expiry_run` applies the rules. `rs3gw.s3.tiers` moves objects to storage classes.
"""

"""Implements S3's operations on a bucket's notification configuration.

`rs3gw.notifications` sends the notifications.
"""

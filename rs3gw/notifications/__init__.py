"""Sends S3's bucket notifications to webhooks and message brokers, which are called targets.

`capture` turns a change into a notification, `queue` stores it, and `delivery` sends it. `targets`
manages the targets.
"""

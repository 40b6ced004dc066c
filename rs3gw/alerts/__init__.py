"""Tells people by mail or webhook when a problem has lasted long enough.

A rule watches a measured value, and a channel is an address to notify. `tasks` has the scheduled
work, `measuring` reads the values, and `alert_delivery` sends the messages. `services` changes
rules and channels.
"""

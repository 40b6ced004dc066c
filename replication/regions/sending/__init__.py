"""Selects the changes for each remote region by the replication rules, and sends them there.

`region_routes` selects the changes, and `region_sender` rewrites and sends them. The loop that
calls both is in `replication.log.sending.drain`.
"""

"""Keeps this node's log of changes, and carries the changes between nodes.

Each change, such as a write, a delete or a new setting, is stored as an event in `event_log`.
Follow an event in this order: `writes` makes it, `sending` delivers it, and `receiving` applies it
on another node, which takes it in through `peer_views`. `visibility` lets reads wait for an event
that is on its way, and `status` reports the backlog. `registers` stores replicated settings.

The log does not import the code for other regions, but calls it through `region_hooks`.
"""

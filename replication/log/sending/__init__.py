"""Sends this node's log of changes to other nodes and regions, within the bandwidth limits.

A lane is a position in the log that is kept for one destination. Begin with `drain`, which sends a
lane's events batch after batch. `lanes` creates the lanes, `event_transport` makes the requests,
and `throttling` applies the limits.
"""

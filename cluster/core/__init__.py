"""Decides questions of membership, as pure functions without I/O or a clock.

Begin with `node`, which describes one node, and `membership`, the table of all nodes. `gossip`
builds the messages that spread the table, and `failure_detector` decides when a silent node has
failed. `config` has the cluster's configuration.
"""

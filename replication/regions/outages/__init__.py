"""Predicts the effects of losing or removing nodes and regions, without changing anything.

`simulator` predicts an outage, and `node_removal` what happens to the data when a node goes.
"""

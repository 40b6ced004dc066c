"""Applies the events (records of changes) that other nodes and regions send.

Begin with `applier`, which applies a batch. `applied_events` records what was applied, so that an
event which arrives twice changes nothing.
"""

"""Defines the values that all parts of replication share, without any I/O.

Begin with `events`: an event is the record of one change. `rules` and `filters` say which events go
to another region.
"""

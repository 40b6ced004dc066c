"""Keeps what the other region of a mirror deletes, so that the deletes can be undone.

A mirror is an agreement that one region keeps a copy of everything in another. `kept_versions`
stores the deleted versions, and `wave_registers` records them in waves, which are runs of deletes
in one bucket. `replication.regions.delete_undo` does the undoing.
"""

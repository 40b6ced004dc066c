"""Decides which changes a mirror's standby takes at once, and which wait for its admins.

A mirror is an agreement that one region, the standby, keeps a copy of everything in another. Begin
with `held_changes`, which holds a change back, and `approvals`, which carries out an admin's
decision about it.
"""

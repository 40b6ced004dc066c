"""Keeps lifecycle rules and other deletes from removing what another node or region still needs.

`unseen_changes` asks the others for changes that this node has not seen, `owed_versions` finds the
versions that a destination has yet to get, and `expiry_waits` records what the rules wait for.
"""

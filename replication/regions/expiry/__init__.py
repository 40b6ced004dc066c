"""Keeps lifecycle rules from deleting an object that another node or region has just changed.

`unseen_changes` asks the others for changes that this node has not seen, and `expiry_waits` makes
the rules wait for them.
"""

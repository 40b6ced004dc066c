"""Sets and reports the region's protection: how many disks or nodes may fail without a loss.

`protection_goal` stores what is wanted, and `goal_changes` changes it. `protection_status` says how
many objects have fewer copies than wanted.
"""

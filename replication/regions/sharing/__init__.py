"""Agrees with paired regions on the accounts and settings that they share.

`share_agreements` makes and ends the agreements, and `share_comparison` checks that both regions
have the same values.
"""

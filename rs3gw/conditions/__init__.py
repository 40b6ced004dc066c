"""Declares everything that can be wrong with a region, and finds out what is wrong now.

The package has two levels, which lie in different layers. `core` declares each condition once and
imports only `rs3gw.common`, so any package can name a condition. `findings` reads the state of
almost all other packages, and says which conditions hold.
"""

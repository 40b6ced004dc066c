"""Serves the REST API for the region's nodes, its join tokens and the secret that its nodes share.

`urls` lists the paths.
"""

"""Serves the REST API for users, access keys, objects and bucket settings.

`urls` lists the paths.
"""

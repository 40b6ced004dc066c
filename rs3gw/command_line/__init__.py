"""The `rs3gw` commands that work through the REST API of a node.

A command reaches a node either over HTTP (`--url`), which needs neither a node nor a database on
this machine, or by calling the API of this machine's node inside the command's own process.
"""

"""Implements the commands of `rs3gw` that are clients of a node's REST API.

This package imports no Django, so the commands also work on a machine without a node. Begin with
`catalog`, which lists the commands, and `routing`, which decides where a command runs. A command
that is one request is declared in `operations`, and the others are in `procedures`.
"""

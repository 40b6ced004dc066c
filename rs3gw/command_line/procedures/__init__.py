"""Implements the commands that are more than one request: they ask, wait, or use files.

Each module has the commands of one subject, declared with `rs3gw.command_line.declaring`.
"""

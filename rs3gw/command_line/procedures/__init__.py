"""Implements the commands that need more than one request: questions, waiting or files.

Each module has the commands of one subject, declared with `rs3gw.command_line.declaring`.
"""

"""Implements `rs3gw setup`, the command that creates a node or changes its settings.

Begin with `command`, which has the flags and the order of the steps. The command runs before there
are any settings, so it does not load Django.
"""

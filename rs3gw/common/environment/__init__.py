"""Reads a node's configuration at its start, from the environment, the machine and its files.

`rs3gw.settings` calls these modules. Begin with `env`, which reads typed variables.
"""

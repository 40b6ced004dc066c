"""Holds the choices of `rs3gw setup` and the text of the settings file, without any I/O."""

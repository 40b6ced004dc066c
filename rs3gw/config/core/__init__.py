"""Parses a configuration document, and plans the changes that it asks for, without any I/O."""

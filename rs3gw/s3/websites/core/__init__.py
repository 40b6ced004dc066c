"""Parses a website's configuration, and decides about its hosts and redirects, without any I/O."""

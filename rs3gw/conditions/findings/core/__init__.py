"""Ranks the problems that health checks find, and writes the headline of the admin's first page.

The problems are called *findings*, and the page is the *overview*. This package does no I/O.
"""

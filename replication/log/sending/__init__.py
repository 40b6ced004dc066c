"""Sends the log to other nodes and regions: lanes, links, and bandwidth limits."""

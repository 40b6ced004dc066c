"""Startup configuration from a node's environment, machine and data directory."""

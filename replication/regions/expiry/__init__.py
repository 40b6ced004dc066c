"""Keeps lifecycle rules from deleting what another node or region has changed."""

"""Serves the REST API for disks, protection, placement, comparisons and repairs."""

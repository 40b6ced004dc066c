"""Provides the admin's pages for disks, protection, placement, comparisons and repairs."""

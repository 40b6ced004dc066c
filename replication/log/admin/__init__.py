"""Provides the admin's pages and form fields for replication links and bandwidth limits."""

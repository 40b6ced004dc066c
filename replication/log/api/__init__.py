"""Serves the REST API for replication: links, queues (lanes), failures and bandwidth limits."""

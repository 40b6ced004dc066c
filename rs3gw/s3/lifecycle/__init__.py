"""Lifecycle rules: their S3 documents, expiry decisions, and the task that applies them."""

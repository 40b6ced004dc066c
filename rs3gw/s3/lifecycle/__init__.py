"""Lifecycle rules: their S3 documents, what they delete, and the task that deletes it."""

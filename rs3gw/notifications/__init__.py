"""Bucket notifications: their targets, queues and delivery."""

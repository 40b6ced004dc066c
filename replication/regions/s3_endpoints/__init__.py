"""Regions that are S3 endpoints of any provider: sends objects there, and compares the copies."""

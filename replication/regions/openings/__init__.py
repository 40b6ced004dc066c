"""Buckets here that an admin has opened to accounts of paired regions."""

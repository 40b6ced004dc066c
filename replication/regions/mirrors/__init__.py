"""Mirrors: agreements by which a paired region keeps a copy of all buckets and accounts."""

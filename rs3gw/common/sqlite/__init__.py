"""Extends Django's backend for SQLite, so that several processes take the write lock in turn.

Django loads the backend from `base`. `wal_sync` syncs a commit while the next one runs.
"""

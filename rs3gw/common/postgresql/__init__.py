"""Extends Django's backend for PostgreSQL, so that caches can tell whether anything was committed.

Django loads the backend from `base`.
"""

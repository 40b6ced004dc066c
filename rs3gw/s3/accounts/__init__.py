"""Manages the identities of S3 clients: accounts, users, groups, policies and access keys.

Begin with `users` and `access_keys`. `account_registers` replicates them to all nodes, and requests
read them through `cached_users`.
"""

"""Implements the IAM API, with which an account manages its users, keys, groups and policies.

Begin with `iam_endpoint`, which runs the actions in the modules named `*_actions`.
"""

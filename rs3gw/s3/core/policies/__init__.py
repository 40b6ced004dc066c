"""Decides whether an S3 request is allowed by policies and access control lists, without I/O.

Begin with `decision`. `policy_parser` reads a policy into the types of `model`, and `explanation`
says why a request was allowed or denied.
"""

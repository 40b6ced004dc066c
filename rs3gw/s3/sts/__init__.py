"""Implements the Security Token Service (STS), which issues temporary credentials.

It answers on the S3 port. Begin with `endpoint_actions`.
"""

"""Implements the parts of the S3 protocol that need no I/O.

`operation_routing` finds the operation of a request, `signature_v4` computes signatures, `xml`
handles the documents, and `policies` decides whether a request is allowed.
"""

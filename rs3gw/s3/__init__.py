"""Answers the requests of S3 clients, and those of the STS and IAM APIs on the same port.

Begin with `views`, which takes each request through `authentication` and `authorization`.
`operations` then finds the function of the operation, usually in `objects` or `buckets`. `core` has
the parts of the protocol that need no I/O.
"""

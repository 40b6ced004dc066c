"""Requests, responses and claims of STS, without I/O."""

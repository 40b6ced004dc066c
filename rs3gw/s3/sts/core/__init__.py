"""Requests, answers and claims of STS, without I/O."""

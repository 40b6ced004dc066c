"""Errors of moving bodies."""


class TransferInterrupted(Exception):
    """A transfer was interrupted between two chunks, and resumes later."""

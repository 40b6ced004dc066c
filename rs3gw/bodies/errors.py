"""Errors of storing and moving bodies."""

from rs3gw.storage.errors import StorageError


class TooFewHolders(StorageError):
    code = "SlowDown"
    retryable = True

    @classmethod
    def of(cls, *, needed: int, taken: int) -> "TooFewHolders":
        return cls(
            f"This write needs {needed} nodes with room for its body, but only {taken} have taken "
            "their files of it. Nothing was stored. Retry when the others are back."
        )


class TransferInterrupted(Exception):
    """A transfer was interrupted between two chunks, and resumes later."""

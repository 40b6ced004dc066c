"""The errors that occur when bodies (the bytes of objects) are stored on nodes or transferred."""

from rs3gw.storage.errors import StorageError


class TooFewHolders(StorageError):
    """A write was refused, because too few nodes have stored their copies or pieces of its body.

    S3 clients get the error `SlowDown`, after which they retry.
    """

    code = "SlowDown"
    retryable = True

    @classmethod
    def of(cls, *, needed: int, taken: int) -> TooFewHolders:
        """Build the error for a write that needed `needed` nodes, but got only `taken` nodes."""
        return cls(
            f"This write needs {needed} nodes with room for its body, but only {taken} have taken "
            "their files of it. Nothing was stored. Retry when the others are back."
        )


class TransferInterrupted(Exception):
    """A transfer was interrupted between two chunks, and resumes later."""

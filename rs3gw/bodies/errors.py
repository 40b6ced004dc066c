"""The errors that occur when bodies (the bytes of objects) are stored on nodes or transferred."""

from rs3gw.storage.errors import StorageError


class TooFewHolders(StorageError):
    """A write was refused, because too few nodes have stored their files of its body.

    Those files are whole copies of the body, or its erasure-coded pieces. S3 clients get the error
    `SlowDown`, after which they retry.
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
    """Background work that moves data was told to stop, and is to be continued later.

    This is not a failure. It is raised between two chunks or steps of the work, for example when a
    job is paused or the process shuts down.
    """

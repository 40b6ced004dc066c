"""Keeps the processes of a node from sending one body to one member twice at once."""

from rs3gw.common.named_locks import NamedLock

FILE_NAME = "transfers.lock"
# Smaller bodies are sent in about the time that it takes to coordinate their senders.
LARGE_BODY_BYTES_MIN = 4 * 2**20


class TransferLock(NamedLock):
    """The lock for sending a body to a member."""

    def __init__(self, node_id: str, sha256: str) -> None:
        super().__init__(FILE_NAME, f"{node_id} {sha256}")

    def acquire(self, timeout_seconds: float = 0.0) -> bool:
        """The lock only saves work, so where locking fails, every attempt succeeds."""
        try:
            return super().acquire(timeout_seconds)
        except OSError:
            return True

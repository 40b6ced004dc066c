"""Defines the errors that writes, reads and replication can raise.

Each class has the error `code` that an S3 or REST client gets, and says whether a retry can help. A
bucket's write mode says how many nodes of the region must confirm a write. A standby is the region
of a mirror that only answers reads, while the main region takes the writes.
"""

from cluster.errors import PeerRefused
from replication.core.failure_causes import Cause
from replication.log.core.circuit_breaker import Outcome
from rs3gw.common.errors import Rs3gwError


class WriteRefused(Rs3gwError):
    """A write was refused before anything was stored.

    `reason` says why, without the advice on what the client should do.
    """

    code = "SlowDown"
    retryable = True
    default_message = (
        "Too few nodes of this region can be reached for this bucket's write mode. "
        "Nothing was stored. Retry when they are back."
    )

    def __init__(self, reason: str = "", advice: str = "") -> None:
        super().__init__(f"{reason} Nothing was stored. {advice}" if advice else reason)
        self.reason = reason or self.message


class SenderEvicted(Rs3gwError):
    """A batch comes from a node that was evicted for lagging, so its events could undo deletes."""

    default_message = "The sender of these changes was evicted: it must join again."


class WritesHeld(WriteRefused):
    """This region refuses writes to a bucket, because another region is the bucket's main region.

    Clients retry after this error, and reach the main region once their address points there.
    """

    code = "ServiceUnavailable"

    def __init__(self, main_site: str, message: str = "") -> None:
        super().__init__(
            message
            or "This region refuses writes to this bucket, because its main region is "
            f"{main_site}.",
            "" if message else "Send the request there.",
        )
        self.headers = {"x-rs3gw-main-site": main_site}


class CreationRefused(WritesHeld):
    """A standby does not create a bucket whose name its mirror covers."""

    def __init__(self, bucket_name: str, main_site: str) -> None:
        super().__init__(
            main_site,
            f"This region is the standby of {main_site}. Create {bucket_name} in {main_site}, and "
            "it is copied here. To have it only here, add its name to the mirror's exclude "
            "patterns first.",
        )


class ReadRefused(Rs3gwError):
    """A read cannot be answered with the consistency that the bucket requires."""

    code = "SlowDown"
    retryable = True
    default_message = (
        "Too few nodes of this region can be reached for a quorum read. Retry when they are back."
    )


class KeyClaimed(Rs3gwError):
    """Another conditional write holds the lock on the key."""

    code = "ConditionalRequestConflict"
    retryable = True
    default_message = (
        "Another conditional request for this key is in progress. Nothing was stored. Retry."
    )


class BucketStillFilling(Rs3gwError):
    """A bucket cannot be deleted, because changes in it have not reached this node yet."""

    code = "OperationAborted"
    retryable = True
    default_message = (
        "Changes that other nodes made in this bucket are on their way here. "
        "Nothing was deleted. Retry when they have arrived."
    )


class BacklogTooLong(Rs3gwError):
    """A write was refused, because too many earlier changes have not been replicated yet."""

    code = "SlowDown"
    retryable = True
    default_message = (
        "Other nodes are too far behind this one, and this bucket refuses writes "
        "until they have caught up. Nothing was stored. Retry later."
    )


class WriteIndeterminate(Rs3gwError):
    """The change is stored and will be delivered, but too few nodes confirmed it in time.

    `acked` is the number of nodes that have confirmed it, including this node.
    """

    code = "SlowDown"
    retryable = True

    def __init__(self, *, version_id: str, acked: int, needed: int) -> None:
        super().__init__(
            f"The change was stored on {acked} of the {needed} nodes that its write mode needs; "
            "the others will get it later. Clients may already see it. Writing it again is safe."
        )
        self.version_id = version_id
        self.acked = acked
        self.needed = needed

    def outcome(self) -> str:
        """Return the value of the x-rs3gw-write-outcome header."""
        return _indeterminate_outcome(self.version_id, self.acked, self.needed)


class ClaimLapsed(WriteIndeterminate):
    """A conditional write is stored, but it did not hold its key all the time."""

    def __init__(self) -> None:
        super().__init__(version_id="", acked=0, needed=0)
        self.message = (
            "The change was stored, but this node lost contact with the others meanwhile, so "
            "another conditional write may have been accepted too. Read the key again."
        )
        self.args = (self.message,)

    def outcome(self) -> str:
        return "indeterminate"


class OrderUnknown(Rs3gwError):
    """Enough nodes have the change, but they may go on serving an earlier change instead."""

    code = "SlowDown"
    retryable = True
    default_message = (
        "The change was stored, but an earlier change by another node may win over it. "
        "Make the change again."
    )

    def __init__(self, *, version_id: str, acked: int) -> None:
        super().__init__()
        self.version_id = version_id
        self.acked = acked

    def outcome(self) -> str:
        """Return the value of the x-rs3gw-write-outcome header."""
        return _indeterminate_outcome(self.version_id, self.acked, self.acked)


def _indeterminate_outcome(version_id: str, acked: int, needed: int) -> str:
    """Return the x-rs3gw-write-outcome header of a write that is stored but not acknowledged."""
    return f"indeterminate; version-id={version_id}; acked={acked}/{needed}"


class ControlError(Rs3gwError):
    """A setting cannot be changed as asked."""

    code = "InvalidRequest"


class ObjectsLeave(ControlError):
    """An edited rule selects fewer objects; the request must say what to do with their copies."""

    code = "ObjectsLeave"


class StaleEdit(ControlError):
    """An edit was based on a state that somebody else has changed since."""

    code = "Conflict"
    default_message = "Someone changed this in the meantime. Check the current state and try again."


class UploadSettling(Rs3gwError):
    """A multipart upload cannot be used now, because another node is completing it."""

    code = "ServiceUnavailable"
    retryable = True
    default_message = (
        "Another node is completing this upload and waits for others to confirm it. Retry."
    )


class DestinationRefused(PeerRefused):
    """A destination has refused a request, or must not be contacted.

    `outcome` is what the circuit breaker of the link to that destination records.
    """

    code = "DestinationRefused"

    def __init__(
        self, message: str, outcome: Outcome, *, status: int = 0, retry_after_seconds: float = 0.0
    ) -> None:
        super().__init__("", status, b"", retry_after_seconds=retry_after_seconds)
        Rs3gwError.__init__(self, message)
        self.outcome = outcome


class NotStored(DestinationRefused):
    """A destination stored other bytes than were sent."""

    def __init__(self, message: str) -> None:
        super().__init__(message, Outcome.FAILED)


class EventRefused(Rs3gwError):
    """A destination rejects one change but accepts others; an operator must act."""

    code = "EventRefused"

    def __init__(self, message: str, cause: Cause = Cause.REFUSED) -> None:
        super().__init__(message)
        self.cause = cause

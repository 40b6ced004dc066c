"""Errors of the object store, with their S3 error codes."""

import errno
from types import MappingProxyType

from rs3gw.common.errors import Rs3gwError

NO_ROOM_ERRORS = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)


class StorageError(Rs3gwError):
    """A request cannot be served as asked; `code` is the S3 error code."""


class NoSuchBucket(StorageError):
    code = "NoSuchBucket"
    default_message = "The specified bucket does not exist."


class NoSuchKey(StorageError):
    code = "NoSuchKey"
    default_message = "The specified key does not exist."


class NoSuchUpload(StorageError):
    code = "NoSuchUpload"
    default_message = (
        "The specified multipart upload does not exist. It may have been aborted or completed."
    )


class BucketAlreadyOwnedByYou(StorageError):
    code = "BucketAlreadyOwnedByYou"
    default_message = "Your previous request to create the named bucket succeeded; it is yours."


class BucketAlreadyExists(StorageError):
    code = "BucketAlreadyExists"
    default_message = "The requested bucket name is taken. Choose another name."


class InvalidBucketName(StorageError):
    code = "InvalidBucketName"
    default_message = "The specified bucket is not valid."


class BucketNotEmpty(StorageError):
    code = "BucketNotEmpty"
    default_message = "The bucket still holds objects. Delete them first."


class InvalidPart(StorageError):
    code = "InvalidPart"
    default_message = (
        "One or more of the specified parts could not be found, or its ETag does not match."
    )


class InvalidPartOrder(StorageError):
    code = "InvalidPartOrder"
    default_message = "The list of parts was not in ascending order by part number."


class EntityTooSmall(StorageError):
    code = "EntityTooSmall"
    default_message = "Every part but the last must be at least 5 MiB."


class EntityTooLarge(StorageError):
    code = "EntityTooLarge"
    default_message = "The proposed upload exceeds the maximum allowed size."


class StorageBusy(StorageError):
    code = "SlowDown"
    retryable = True
    default_message = "This node cannot accept the change now. Reduce your request rate and retry."


class NotSynced(StorageBusy):
    """Unlike a refused change, this one may stay."""

    code = "ServiceUnavailable"
    headers = MappingProxyType({"x-rs3gw-write-outcome": "indeterminate"})
    default_message = (
        "The disk of this node has not confirmed the change, so the change may or may not be "
        "stored. Sending it again is safe, also to another node."
    )


class StorageFull(StorageError):
    code = "ServiceUnavailable"
    retryable = True
    default_message = "This node's disk cannot store the body now. Free space there, then retry."

    @classmethod
    def because(cls, problem: str, error: OSError) -> StorageFull:
        advice = (
            " Add a disk or free some space. That of deleted versions is free within 3 minutes."
        )
        return cls(f"{problem}: {error.strerror}.{advice if error.errno == errno.ENOSPC else ''}")

    @property
    def lacks_room(self) -> bool:
        """False if the disk fails."""
        return getattr(self.__cause__, "errno", errno.ENOSPC) in NO_ROOM_ERRORS


class RegionFull(StorageFull):
    """Too few nodes have room for the copies of a body."""

    _ADVICE = (
        "Nothing was stored. Add a disk or a node, or delete objects and their older versions: "
        "the space is free within 3 minutes."
    )
    default_message = (
        "This region is full: the nodes with room are too few for this bucket's write mode, or "
        f"all in one zone. {_ADVICE}"
    )

    @classmethod
    def of(cls, *, needed: int, with_room: int, files: str = "copies") -> RegionFull:
        return cls(
            f"This region is full: there is room for {with_room} of {needed} {files} of this "
            f"object. {cls._ADVICE}"
        )


class DiskError(Rs3gwError):
    """A disk cannot be added, drained or replaced as asked."""

    code = "DiskError"


class DiskNotMounted(DiskError):
    """A folder does not seem to be a mounted disk. A person may confirm that it is meant so."""

    code = "DiskNotMounted"


class NoSuchDisk(DiskError):
    code = "NoSuchDisk"


class BodyStoreDown(StorageError):
    """The S3 endpoint with this node's bodies does not respond, or fails.

    Attributes:
        reason: The endpoint's error, for operators only.
    """

    code = "ServiceUnavailable"
    retryable = True
    default_message = "The S3 endpoint that stores large objects does not answer. Retry later."

    def __init__(self, reason: str = "") -> None:
        super().__init__()
        self.reason = reason


class BodyStoreRefused(BodyStoreDown):
    """This node may not use the S3 endpoint, or the configured prefix."""


class StoredBodyMismatch(BodyStoreDown):
    """The S3 endpoint stored other bytes than it was sent."""


class BodyBusy(StorageError):
    code = "Busy"
    retryable = True
    default_message = "Another node is sending this body. Retry later."


class BodyMismatch(StorageError):
    code = "BadDigest"
    default_message = "The body does not match the hash in the path."


class BodyMissing(StorageError):
    code = "ServiceUnavailable"
    retryable = True
    default_message = "No reachable node holds the bytes of this object now. Retry later."


class DiskUnavailable(BodyMissing):
    default_message = (
        "The bytes of this object are on a disk that is missing, fails or does not answer, and no "
        "reachable node has a copy. Retry later."
    )


class BodyLost(BodyMissing):
    """No node of the region holds the bytes of an object."""

    code = "InternalError"
    retryable = False
    default_message = (
        "No node has an undamaged copy of this object. See the page of damaged bodies in the "
        "node's admin."
    )


class NodesUnreachable(StorageError):
    code = "ServiceUnavailable"
    retryable = True
    default_message = (
        "A part of the upload may be on a node that does not answer now. Retry when it is back."
    )


class WrongBytes(StorageError):
    """A version that was taken over from MinIO has other bytes than were written there."""

    code = "InternalError"
    default_message = (
        "This object was taken over from MinIO with wrong bytes, so it is not served. Upload it "
        "again. The page Move from MinIO in the admin lists all such objects."
    )


class BodyUndecryptable(StorageError):
    """An encrypted body cannot be decrypted."""

    code = "InternalError"
    default_message = "The stored bytes of this object are damaged. See the node's log for details."


class EntryDamaged(StorageError):
    """An index row does not match its checksums."""

    code = "InternalError"
    default_message = (
        "The index entry of this object is damaged on this node. See the page of damaged bodies "
        "in the node's admin."
    )

    def __init__(self, row_id: int) -> None:
        super().__init__()
        self.row_id = row_id


class EncryptionKeyRequired(StorageError):
    """The request lacks the key that an object is encrypted with."""

    code = "InvalidRequest"
    default_message = (
        "The object was stored using a form of Server Side Encryption. The correct parameters "
        "must be provided to retrieve the object."
    )


class ProtectedByHistory(StorageError):
    code = "AccessDenied"
    default_message = (
        "The bucket's history protects this version. Delete the object without a version id, or "
        "ask an operator to shorten the history."
    )


class NoHistory(StorageError):
    code = "InvalidRequest"
    default_message = "The bucket cannot be shown as it was at this time."

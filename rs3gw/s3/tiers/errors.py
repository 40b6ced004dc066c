"""Errors of storage classes."""

from rs3gw.common.errors import Rs3gwError
from rs3gw.storage.errors import BodyMissing


class NoSuchStorageClass(Rs3gwError):
    code = "NoSuchStorageClass"
    default_message = "There is no storage class of this name."


class EndpointFailed(BodyMissing):
    """The endpoint cannot be used now; `reason` names addresses, so only operators see it."""

    default_message = "The storage class of this object cannot be reached now. Retry later."

    def __init__(self, reason: str) -> None:
        super().__init__()
        self.reason = reason

"""Errors of alert rules and channels."""

from rs3gw.common.errors import Rs3gwError


class AlertError(Rs3gwError):
    """A rule or channel cannot be saved; `field` names the wrong field, "" for none."""

    code = "InvalidRequest"

    def __init__(self, message: str, field: str = "") -> None:
        super().__init__(message)
        self.field = field


class NoSuchAlert(Rs3gwError):
    """There is no rule or channel of this name."""

    code = "NoSuchAlert"


class ChannelError(Rs3gwError):
    """A channel did not accept a message. The text contains no secret."""

    code = "ChannelFailed"

    def __init__(self, message: str, *, retry_after_seconds: float = 0.0) -> None:
        super().__init__(message)
        self.retry_after_seconds = retry_after_seconds


class PartlyDelivered(ChannelError):
    """A mail reached only some of its recipients."""

"""The register of a notification target; `targets` adds how it is applied and shared."""

from typing import NotRequired, TypedDict

from replication.core.register_merging import ByField
from replication.log import registers
from replication.regions.core.shares import TARGET_SCOPE


class TargetValue(TypedDict):
    endpoint: str
    target_secret: str
    accounts: list[str]
    topic: NotRequired[str]
    exchange: NotRequired[str]
    message_format: NotRequired[str]
    token_secret: NotRequired[str]
    home: NotRequired[str]
    is_enabled: NotRequired[bool]
    retention_days: NotRequired[int]
    queue_limit: NotRequired[int]


_MERGE = ByField(
    collections=("accounts",),
    together={"connection": ("endpoint", "target_secret", "token_secret", "topic", "exchange")},
)
TARGETS = registers.Kind(TARGET_SCOPE, TargetValue, merge=_MERGE)

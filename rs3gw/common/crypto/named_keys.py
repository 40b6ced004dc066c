"""What packages below `rs3gw.kms` know of named keys (SSE-KMS). It is loaded at its first use.

The `encryption` of such an object has no field `key`, so nothing that handles the keyring's data
keys can wrap its data key again.
"""

from collections.abc import Collection, Mapping
from typing import NamedTuple, Protocol

from rs3gw.common.crypto import keyring
from rs3gw.common.errors import SealError
from rs3gw.common.slots import Slot

ALGORITHM = "aws:kms"
Encryption = Mapping[str, str]


class KeyUnavailable(SealError):
    code = "ServiceUnavailable"
    retryable = True


class KeyRefused(SealError):
    """A key is unknown, disabled, deleted or revoked. Readers of any account see the message."""

    def __init__(self, code: str, message: str) -> None:
        self.code = code
        super().__init__(message)


class HeldDeletion(NamedTuple):
    """The deletion of a key that needs approval here, and the `reason` for that."""

    id: str
    key: str
    region: str
    author: str
    asked_ms: int
    state: str
    decided_by: str
    reason: str


class Service(Protocol):
    """The module `rs3gw.kms.facade`. A `reference` is a key's name, alias, ID or ARN."""

    def wrap(self, data_key: bytes, account: str, reference: str, context: str) -> Encryption: ...

    def unwrap(self, encryption: Encryption) -> bytes: ...

    def require_known(self, encryption: Encryption) -> None: ...

    def arn_of(self, account: str, reference: str) -> str: ...

    def is_disabled(self, account: str, reference: str) -> bool: ...

    def usable_names(self, account: str) -> list[str]: ...

    def labels_of(self, arns: list[str]) -> list[str]: ...

    def recent_problems(self) -> Mapping[str, str]: ...

    def try_on_this_node(self) -> dict[str, str]: ...

    def held_deletions(self) -> list[HeldDeletion]: ...

    def decide_deletion(self, change_id: str, state: str, author: str) -> HeldDeletion | None: ...

    def pending_deletions(self) -> list[tuple[str, str]]: ...

    def objection(self, key_id: str, asked_ms: int) -> str: ...

    def compare_with_region(self, region: str, *, repairs: bool) -> list[str]: ...

    def secret_digests(self) -> dict[str, str]: ...

    def resend_intact_secrets(self, writes: Collection[str]) -> list[str]: ...

    def state_of(self, arn: str) -> str: ...

    def erase_due_keys(self) -> None: ...


# Whether the region has any key. It is cached; ask it before `service` in work that all nodes do.
exist: Slot[[], bool] = Slot()
service: Slot[[], Service] = Slot()


def protects(encryption: Encryption) -> bool:
    return encryption.get("alg") == ALGORITHM


def stored_data_key(encryption: Encryption) -> bytes | None:
    """Return an object's data key; None if it has none, or only its writer has it."""
    if "key" in encryption:
        return keyring.unwrap(encryption["key_id"], encryption["key"])
    return service().unwrap(encryption) if protects(encryption) else None

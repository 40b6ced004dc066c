"""The registers of named keys. This is all that a node without such keys loads of the package.

A key has a secret for each of its versions, which wraps the data keys of objects. The secret is
stored wrapped in turn: by the keyring, or by Vault.
"""

from dataclasses import dataclass, field
from typing import Any, NotRequired, TypedDict

from replication.core.register_merging import ByField
from replication.core.register_sharing import Comparison, Sharing
from replication.log import registers
from replication.regions.core.shares import Share
from replication.regions.gate.core.refusal import Refusal
from rs3gw.common import cache, json_codec

_IGNORED = Refusal("superseded")


class Deletion(TypedDict):
    asked_ms: int
    days: int
    region: str
    author: str


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyValue:
    """A key, by its ID.

    Attributes:
        is_closed_by_admin: Keeps owners from enabling it again.
        revoked: Grows with each disabling, so that a node that has missed one cannot undo it.
    """

    account: str
    name: str
    arn: str
    vault_key: str
    created_ms: int
    aliases: list[str] = field(default_factory=list)
    is_enabled: bool = True
    is_closed_by_admin: bool = False
    revoked: int = 0
    deletion: Deletion | None = None


class SecretValue(TypedDict, total=False):
    """A wrapped secret, as `KEY ID/VERSION/WRAPPING`. An erased one has no fields."""

    number: int
    keyring_secret: dict[str, str]
    vault_secret: str


class Author(TypedDict):
    """A person's ways in, and for a member their place in the team and their address."""

    sources: list[str]
    member_id: str
    membership: list[int]
    address: str
    scheme: str


class Consent(TypedDict):
    """This region's answer to the deletion of a key; `restore` names its last one until then."""

    deletion: Deletion
    state: str
    decided_by: str
    decided_ms: NotRequired[int]
    restore: NotRequired[str]
    ordered_by: NotRequired[Author]
    approved_by: NotRequired[Author]
    loses_objects: NotRequired[bool]


def _admit_key(name: str, value: Any) -> Any:
    """Another region may switch a key off, but not remove it or make it another key."""
    if value is None:
        return _IGNORED
    stored, fixed = KEYS.read(name), ("account", "name", "arn", "vault_key")
    deletion = json_codec.decode(KeyValue, value).deletion
    if deletion and not (0 < deletion["asked_ms"] < 2**45 and 0 < deletion["days"] < 2**16):
        raise ValueError("the time of the key's deletion is out of range")
    is_same = stored is None or all(value[one] == getattr(stored, one) for one in fixed)
    return value if is_same else _IGNORED


def _admit_secret(name: str, value: Any) -> Any:
    """Another region may add a secret, but never replace or erase one."""
    if value is None or SECRETS.read(name):
        return _IGNORED
    if name.count("/") != 2:
        raise ValueError("its name is not that of a secret")
    return json_codec.decode(SecretValue, value)


def is_secret_missing(name: str, value: Any) -> bool:
    """Return whether a secret was erased although its key is not to be deleted."""
    key = None if value else KEYS.read(name.partition("/")[0])
    return key is not None and not key.deletion


KEYS = registers.Kind(
    "encryption_key",
    KeyValue,
    apply=registers.invalidate_cache,
    merge=ByField(together={"state": ("is_enabled", "is_closed_by_admin", "revoked")}),
    sharing=Sharing(
        share=Share.USERS,
        compared_as=Comparison("encryption_keys", "Encryption keys"),
        admit=_admit_key,
    ),
)
SECRETS = registers.Kind(
    "encryption_secret",
    SecretValue,
    apply=registers.invalidate_cache,
    forgets_values=True,
    sharing=Sharing(
        share=Share.USERS,
        compared_as=Comparison("encryption_key_versions", "Versions of encryption keys"),
        wrapped="keyring_secret",
        is_missing=is_secret_missing,
        admit=_admit_secret,
    ),
)
CONSENTS = registers.Kind("encryption_consent", Consent, apply=registers.invalidate_cache)
_has_keys = cache.cached(lambda _: KEYS.exists(), seconds=float("inf"))


def exist() -> bool:
    return _has_keys("")

"""Reads keys with their wrapped secrets, and finds them by the names that clients give."""

import math
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from functools import cached_property

from django.db import connection

from replication.log import registers
from rs3gw.common import cache, clock, hlc
from rs3gw.kms.core import key_names
from rs3gw.kms.key_registers import KEYS, SECRETS, KeyValue, SecretValue
from rs3gw.s3.core.policies.account_numbers import derive_number


class KeyState(StrEnum):
    ENABLED = "enabled"
    DISABLED = "disabled"
    PENDING_DELETION = "pending_deletion"
    DELETED = "deleted"


@dataclass(frozen=True, repr=False)
class Key:
    """A key as this region has it.

    Attributes:
        owner: Its account; "" if that was deleted, so that a new one of its name gets nothing.
        versions: For each version, its wrapped secrets by the names of their registers.
    """

    id: str
    value: KeyValue
    owner: str
    versions: Mapping[str, Mapping[str, SecretValue]]

    @property
    def label(self) -> str:
        return f"{self.value.account}/{self.value.name}"

    @cached_property
    def state(self) -> KeyState:
        if self.value.deletion:
            return KeyState.PENDING_DELETION if self.versions else KeyState.DELETED
        return KeyState.ENABLED if self.value.is_enabled else KeyState.DISABLED

    @cached_property
    def newest_version(self) -> str:
        return max(self.versions, key=lambda one: (self.number_of(one), one), default="")

    @property
    def created_at(self) -> datetime:
        return clock.from_ms(self.value.created_ms)

    @property
    def deletes_at(self) -> datetime | None:
        asked = self.value.deletion
        return clock.from_ms(asked["asked_ms"]) + timedelta(asked["days"]) if asked else None

    def number_of(self, version: str) -> int:
        return max(one.get("number", 0) for one in self.versions[version].values())


def _cached[T](read: Callable[[str], T]) -> Callable[[str], T]:
    """A transaction may be undone, and no other thread may then have encrypted with its keys."""
    cached = cache.cached_until_changed(read)
    return lambda name: read(name) if connection.in_atomic_block else cached(name)


def _load(values: Mapping[str, KeyValue], **where: str) -> list[Key]:
    versions: dict[str, dict[str, dict[str, SecretValue]]] = defaultdict(dict)
    for write in SECRETS.current(limit=None, **where):
        if secret := write.value:
            key_id, version, _ = write.name.split("/", 2)
            versions[key_id].setdefault(version, {})[write.name] = secret
    return [Key(name, value, _owner_of(value), versions[name]) for name, value in values.items()]


def account_deleted_ms(account: str) -> int:
    return hlc.physical_ms(registers.ACCOUNTS.last_delete_hlc(account))


def _owner_of(value: KeyValue) -> str:
    return value.account if account_deleted_ms(value.account) < value.created_ms else ""


_all_keys = cache.cached(lambda _: _load(KEYS.read_all()), seconds=math.inf)


def all_keys() -> list[Key]:
    """Return all keys, deleted ones too, by account and name. An idle node reads no disk for it."""
    keys = _load(KEYS.read_all()) if connection.in_atomic_block else _all_keys("")
    return sorted(keys, key=lambda key: (key.label, key.value.created_ms))


@_cached
def by_id(key_id: str) -> Key | None:
    value = KEYS.read(key_id)
    return _load({key_id: value}, name__startswith=f"{key_id}/")[0] if value else None


@cache.cached_until_changed
def for_reading(arn: str) -> Key | None:
    """Return an object's key. Unlike `by_id`, a hit does not look for a transaction."""
    if connection.in_atomic_block:
        cache.forget()
    return by_id(arn.rpartition("/")[2])


def of_account(account: str) -> list[Key]:
    """Return the keys that an account has or had, the oldest first."""
    keys = filter(None, (by_id(one.name) for one in KEYS.current(value__account=account)))
    return sorted(keys, key=lambda key: (key.value.created_ms, key.id))


@_cached
def by_name(account: str) -> Mapping[str, Key]:
    """Return an account's keys by ID, name and alias. Of two that got one name, the older wins."""
    return {
        name: key
        for key in reversed(of_account(account))
        if key.owner and key.state is not KeyState.DELETED
        for name in (key.id, key.value.name, *key.value.aliases)
    }


def bare_name(account: str, reference: str) -> str | None:
    return key_names.bare_name(reference, (account, derive_number(account)))


def find(account: str, reference: str) -> Key | None:
    """Return an account's own key; "" stands for its default key."""
    name, keys = bare_name(account, reference), by_name(account)
    if name == key_names.DEFAULT_ALIAS and name not in keys:
        name = key_names.DEFAULT_NAME
    return keys.get(name or "")


def arn_of(account: str, reference: str) -> str:
    """Return "" if the account has no such key."""
    key = find(account, reference)
    return key.value.arn if key else ""


def state_of(arn: str) -> str:
    """Return the state of an object's key; "unknown" if it has not arrived."""
    key = for_reading(arn)
    return key.state.value if key else "unknown"


def is_disabled(account: str, reference: str) -> bool:
    key = find(account, reference)
    return key is not None and key.state is not KeyState.ENABLED


def usable_names(account: str) -> list[str]:
    keys = by_name(account).values()
    return sorted({key.value.name for key in keys if key.state is KeyState.ENABLED})

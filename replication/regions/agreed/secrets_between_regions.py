"""Re-encrypts the secrets in events that pass between regions.

Data keys of objects, logins, and the secrets of settings are sealed with their region's key.
They travel sealed with the pairing key. Shared registers also get their home region's name on the
way; see `core.shares`. A data key under a named key stays wrapped, unless a rule names another key.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, TypedDict

from django.conf import settings

from replication.core.events import REGISTER_KINDS, ReplicationEvent
from replication.core.rules import REPLICA_KEY
from replication.log import registers
from replication.regions.core import shares
from rs3gw.common.crypto import keyring, named_keys, secretbox

PURPOSE = "object-key"
REPLICA_PURPOSE = "replica-key"


class TargetHome(TypedDict, total=False):
    """What regions read of a notification target: the region that shares it."""

    home: str


TARGET_HOMES = registers.Kind(shares.TARGET_SCOPE, TargetHome)


def seal_for_region(event: ReplicationEvent, pairing_secret: str) -> ReplicationEvent:
    """Return an event as it is sent to another region; raises `SealError`."""
    encryption = encryption_headers(event)
    if named_keys.protects(encryption):
        return with_encryption(event, _under_named_key(encryption, pairing_secret))
    if "key" in encryption:
        sealed = _from_keyring(pairing_secret, encryption)
        return with_encryption(event, {"alg": encryption["alg"], **sealed})
    if event.kind not in REGISTER_KINDS:
        return event

    def reseal(text: str, purpose: str) -> str:
        plain = secretbox.unseal_from_cluster(text, purpose=purpose)
        return secretbox.seal_with(pairing_secret, plain, purpose=purpose)

    event = _with_wrapped_field(event, partial(_from_keyring, pairing_secret))
    return _converted_register(_add_home_to_target_delete(event), shares.exported_name, reseal)


def unseal_from_region(event: ReplicationEvent, pairing_secrets: Sequence[str]) -> ReplicationEvent:
    """Return another region's event with its secrets sealed for this one; raises `SealError`."""
    encryption = encryption_headers(event)
    if "sealed" in encryption and not named_keys.protects(encryption):
        wrapped = _to_keyring(pairing_secrets, encryption)
        return with_encryption(event, {"alg": encryption["alg"], **wrapped})
    if event.kind not in REGISTER_KINDS:
        return event

    def reseal(text: str, purpose: str) -> str:
        plain = secretbox.unseal_with_any(pairing_secrets, text, purpose=purpose)
        return secretbox.seal_for_cluster(plain, purpose=purpose)

    event = _with_wrapped_field(event, partial(_to_keyring, pairing_secrets))
    return _converted_register(event, shares.local_name, reseal)


def _under_named_key(encryption: Mapping[str, str], pairing_secret: str) -> dict[str, str]:
    """`gate.object_keys` reads this. A release without named keys fails on `sealed`, and parks."""
    if REPLICA_KEY not in encryption:
        return {**encryption, "sealed": ""}
    data_key = named_keys.service().unwrap(encryption)
    sealed = secretbox.seal_with(pairing_secret, data_key, purpose=REPLICA_PURPOSE)
    kept = {name: encryption.get(name, "") for name in ("alg", "context", REPLICA_KEY)}
    return {**kept, "sealed": sealed}


def _from_keyring(pairing_secret: str, wrapped: Mapping[str, Any]) -> dict[str, str]:
    key = keyring.unwrap(str(wrapped["key_id"]), str(wrapped["key"]))
    return {"sealed": secretbox.seal_with(pairing_secret, key, purpose=PURPOSE)}


def _to_keyring(pairing_secrets: Sequence[str], sent: Mapping[str, Any]) -> dict[str, str]:
    key = secretbox.unseal_with_any(pairing_secrets, str(sent["sealed"]), purpose=PURPOSE)
    return dict(zip(("key_id", "key"), keyring.wrap(key), strict=True))


def _with_wrapped_field(
    event: ReplicationEvent, convert: Callable[[Mapping[str, Any]], object]
) -> ReplicationEvent:
    sharing = registers.shared_scopes().get(str(event.payload["scope"]))
    field, value = sharing.wrapped if sharing else "", event.payload.get("value")
    if not (field and value and field in value):
        return event
    converted = {**value, field: convert(value[field])}
    return replace(event, payload={**event.payload, "value": converted})


def encryption_headers(event: ReplicationEvent) -> Mapping[str, Any]:
    headers = event.payload.get("headers")
    encryption = headers.get("encryption") if isinstance(headers, Mapping) else None
    return encryption if isinstance(encryption, Mapping) else {}


def with_encryption(event: ReplicationEvent, encryption: Mapping[str, Any]) -> ReplicationEvent:
    headers = {**event.payload["headers"], "encryption": dict(encryption)}
    return replace(event, payload={**event.payload, "headers": headers})


def _converted_register(
    event: ReplicationEvent,
    rename: Callable[..., tuple[str, str]],
    reseal: Callable[[str, str], str],
) -> ReplicationEvent:
    """Return a register's event with the name and the sealed secret that the other side needs."""
    payload, key = dict(event.payload), event.key
    old = (str(payload["scope"]), str(payload["name"]))
    scope, name = rename(*old, own=settings.RS3GW_REGION)
    if (scope, name) != old:
        payload |= {"scope": scope, "name": name}
        key = f"{scope}/{name}"
    value = payload.get("value")
    if isinstance(value, Mapping):
        payload["value"] = convert_secrets(shares.scope_in_home_region(scope, name), value, reseal)
    return replace(event, key=key, payload=payload)


def convert_secrets(
    scope: str, value: Mapping[str, Any], convert: Callable[[str, str], str]
) -> dict[str, Any]:
    """Return a register's value after `convert(text, purpose)` has replaced each secret."""
    sharing = registers.shared_scopes().get(scope)
    if sharing is None or sharing.secrets is None:
        return dict(value)
    purpose, required, optional = sharing.secrets
    present = [*required, *filter(value.get, optional)]
    return {**value, **{field: convert(str(value.get(field, "")), purpose) for field in present}}


def _add_home_to_target_delete(event: ReplicationEvent) -> ReplicationEvent:
    """Say whose target is deleted, because the other region may have its own of that name."""
    payload = event.payload
    is_deleted = payload["scope"] == shares.TARGET_SCOPE and payload.get("value") is None
    if not is_deleted or "home" in payload:
        return event
    former = TARGET_HOMES.read_before(str(payload["name"]), event.hlc) or {}
    return replace(event, payload={**payload, "home": former.get("home", "")})

"""Re-encrypts the secrets in events that pass between regions.

Data keys of objects, secrets of access keys and S3 credentials are sealed with their region's key.
They travel sealed with the pairing key. Shared registers also get their home region's name on the
way; see `core.shared_settings`.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from django.conf import settings

from replication.core.events import REGISTER_KINDS, ReplicationEvent
from replication.regions.core import shared_settings
from rs3gw.common import keyring, secretbox

PURPOSE = "object-key"

# The secret field of each kind of register, and the purpose that it is sealed for.
_REGISTER_SECRETS = {
    "access_key": ("secret", "access-key"),
    shared_settings.REGION_SCOPE: ("credentials", "s3-credentials"),
}


def for_region(event: ReplicationEvent, pairing_secret: str) -> ReplicationEvent:
    """Return an event as it is sent to another region.

    Raises:
        SealError: This node cannot open a secret in it.
    """
    encryption = _encryption(event)
    if "key" in encryption:
        data_key = keyring.unwrap(str(encryption["key_id"]), str(encryption["key"]))
        sealed = secretbox.seal_with(pairing_secret, data_key, purpose=PURPOSE)
        return _with(event, {"alg": encryption["alg"], "sealed": sealed})
    if event.kind not in REGISTER_KINDS:
        return event
    event = _renamed(event, shared_settings.outside)
    found = _register_secret(event)
    if found is None:
        return event
    name, purpose, text = found
    plain = secretbox.unseal_from_cluster(text, purpose=purpose)
    return _with_value(event, name, secretbox.seal_with(pairing_secret, plain, purpose=purpose))


def from_region(event: ReplicationEvent, pairing_secrets: Sequence[str]) -> ReplicationEvent:
    """Return an event of another region with its secrets sealed for this one.

    Raises:
        SealError: None of the pairing keys opens a secret.
    """
    encryption = _encryption(event)
    if "sealed" in encryption:
        sealed = str(encryption["sealed"])
        data_key = secretbox.unseal_with_any(pairing_secrets, sealed, purpose=PURPOSE)
        key_id, wrapped = keyring.wrap(data_key)
        return _with(event, {"alg": encryption["alg"], "key_id": key_id, "key": wrapped})
    if event.kind not in REGISTER_KINDS:
        return event
    event = _renamed(event, shared_settings.inside)
    found = _register_secret(event)
    if found is None:
        return event
    name, purpose, text = found
    plain = secretbox.unseal_with_any(pairing_secrets, text, purpose=purpose)
    return _with_value(event, name, secretbox.seal_for_cluster(plain, purpose=purpose))


def _encryption(event: ReplicationEvent) -> Mapping[str, Any]:
    headers = event.payload.get("headers")
    found = headers.get("encryption") if isinstance(headers, Mapping) else None
    return found if isinstance(found, Mapping) else {}


def _with(event: ReplicationEvent, encryption: Mapping[str, Any]) -> ReplicationEvent:
    headers = {**event.payload["headers"], "encryption": dict(encryption)}
    return replace(event, payload={**event.payload, "headers": headers})


def _renamed(event: ReplicationEvent, rename: Callable[..., tuple[str, str]]) -> ReplicationEvent:
    """Return a register's event under its name on the other side."""
    old = (str(event.payload["scope"]), str(event.payload["name"]))
    scope, name = rename(*old, own=settings.RS3GW_REGION)
    if (scope, name) == old:
        return event
    payload = {**event.payload, "scope": scope, "name": name}
    return replace(event, key=f"{scope}/{name}", payload=payload)


def _register_secret(event: ReplicationEvent) -> tuple[str, str, str] | None:
    """Return name, purpose and text of the secret in a register's event, None without one."""
    scope, name = str(event.payload.get("scope", "")), str(event.payload.get("name", ""))
    known = _REGISTER_SECRETS.get(shared_settings.kind_of(scope, name))
    value = event.payload.get("value")
    if known is None or not isinstance(value, Mapping):
        return None
    member, purpose = known
    return member, purpose, str(value.get(member, ""))


def _with_value(event: ReplicationEvent, name: str, text: str) -> ReplicationEvent:
    value = {**event.payload["value"], name: text}
    return replace(event, payload={**event.payload, "value": value})

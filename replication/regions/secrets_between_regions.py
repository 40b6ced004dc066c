"""Re-encrypts the secrets in events that pass between regions.

Data keys of objects, secrets of access keys and S3 credentials are sealed with their region's key.
They travel sealed with the pairing key. Shared registers also get their home region's name on the
way; see `core.shares`.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from django.conf import settings

from replication.core.events import REGISTER_KINDS, ReplicationEvent
from replication.regions.core import shares
from rs3gw.common.crypto import keyring, secretbox

PURPOSE = "object-key"

# The secret field of each kind of register, and the purpose that it is sealed for.
_REGISTER_SECRETS = {
    "access_key": ("secret", "access-key"),
    shares.REGION_SCOPE: ("credentials", "s3-credentials"),
}


def seal_for_region(event: ReplicationEvent, pairing_secret: str) -> ReplicationEvent:
    """Return an event as it is sent to another region; raises `SealError`."""
    encryption = _encryption(event)
    if "key" in encryption:
        data_key = keyring.unwrap(str(encryption["key_id"]), str(encryption["key"]))
        sealed = secretbox.seal_with(pairing_secret, data_key, purpose=PURPOSE)
        return _with_encryption(event, {"alg": encryption["alg"], "sealed": sealed})
    if event.kind not in REGISTER_KINDS:
        return event

    def reseal(text: str, purpose: str) -> str:
        plain = secretbox.unseal_from_cluster(text, purpose=purpose)
        return secretbox.seal_with(pairing_secret, plain, purpose=purpose)

    return _converted_register(event, shares.exported_name, reseal)


def unseal_from_region(event: ReplicationEvent, pairing_secrets: Sequence[str]) -> ReplicationEvent:
    """Return another region's event with its secrets sealed for this one; raises `SealError`."""
    encryption = _encryption(event)
    if "sealed" in encryption:
        sealed = str(encryption["sealed"])
        data_key = secretbox.unseal_with_any(pairing_secrets, sealed, purpose=PURPOSE)
        key_id, wrapped = keyring.wrap(data_key)
        return _with_encryption(event, {"alg": encryption["alg"], "key_id": key_id, "key": wrapped})
    if event.kind not in REGISTER_KINDS:
        return event

    def reseal(text: str, purpose: str) -> str:
        plain = secretbox.unseal_with_any(pairing_secrets, text, purpose=purpose)
        return secretbox.seal_for_cluster(plain, purpose=purpose)

    return _converted_register(event, shares.local_name, reseal)


def _encryption(event: ReplicationEvent) -> Mapping[str, Any]:
    headers = event.payload.get("headers")
    encryption = headers.get("encryption") if isinstance(headers, Mapping) else None
    return encryption if isinstance(encryption, Mapping) else {}


def _with_encryption(event: ReplicationEvent, encryption: Mapping[str, Any]) -> ReplicationEvent:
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
    secret, value = (
        _REGISTER_SECRETS.get(shares.home_scope_of(scope, name)),
        payload.get("value"),
    )
    if secret is not None and isinstance(value, Mapping):
        field, purpose = secret
        payload["value"] = {**value, field: reseal(str(value.get(field, "")), purpose)}
    return replace(event, key=key, payload=payload)

"""Keeps the keys with which nodes sealed shared secrets before they had a cluster secret.

Such secrets and data keys lie in registers, events, index rows and backups. None of these is
rewritten: the keys become a register, sealed with the cluster secret. Every node hands its keys
over, because it cannot know without reading all its data and backups whether they were ever used.
"""

import base64
import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import TypedDict

from django.conf import settings

from replication.log import registers
from rs3gw.common import cache
from rs3gw.common.crypto import secretbox
from rs3gw.common.crypto.secretbox import KeySet
from rs3gw.common.errors import SealError

PURPOSE = "handed-keys"
NAME_CHARS = 32


class HandedValue(TypedDict):
    sealed: str


KEYS = registers.Kind("handed_keys", HandedValue, apply=registers.invalidate_cache)


def of_region() -> Sequence[KeySet]:
    """Return the sets of keys that the nodes of this region have handed over."""
    return _cached_sets(settings.RS3GW_CLUSTER_SECRET)


def _read_sets(cluster_secret: str) -> list[KeySet]:
    """Open the registers; a former cluster secret may be among this node's former secret keys."""
    masters, key_sets = [cluster_secret, *secretbox.node_secrets()], []
    for value in KEYS.read_all().values():
        with suppress(SealError):
            key_sets.append(
                _decode(secretbox.unseal_with_any(masters, value["sealed"], purpose=PURPOSE))
            )
    return key_sets


_cached_sets = cache.cached(_read_sets)


def missing_registers() -> Mapping[str, HandedValue]:
    """Return, by name, the registers for the sets of keys that only this node has."""
    secret = settings.RS3GW_CLUSTER_SECRET
    if not secret:
        return {}
    known = [*map(secretbox.shared_keys_of, secretbox.node_secrets()), *of_region()]
    handed = KEYS.read_all()
    return {
        name: HandedValue(sealed=secretbox.seal_with(secret, _encode(keys), purpose=PURPOSE))
        for keys in known
        if (name := _name_of(keys)) not in handed
    }


def _name_of(keys: KeySet) -> str:
    """Return a name that reveals no key, and is another one under another cluster secret."""
    purpose = f"{PURPOSE}/{_encode(keys).decode()}"
    return secretbox.derive_key(settings.RS3GW_CLUSTER_SECRET, purpose).hex()[:NAME_CHARS]


def _encode(keys: KeySet) -> bytes:
    texts = {purpose: base64.b64encode(key).decode() for purpose, key in keys.items()}
    return json.dumps(texts, sort_keys=True).encode()


def _decode(plaintext: bytes) -> KeySet:
    return {purpose: base64.b64decode(text) for purpose, text in json.loads(plaintext).items()}

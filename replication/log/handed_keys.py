"""Shares with the whole region the encryption keys that a node used before it had a cluster secret.

A region is a cluster of nodes, and the cluster secret is the secret that they all have. Each node
also has a secret key of its own. A `KeySet` has the keys derived from one such secret key, by the
purpose that each serves.

A node without a cluster secret seals (encrypts) shared secrets and the data keys of objects with
keys that it derives from its own secret key. The sealed values lie in settings, events, index rows
and backups, and a node that joins later must be able to open them. None of these values is
rewritten. Instead the node hands over its derived keys: it seals them with the cluster secret and
stores them in a register, which is a setting that is replicated to all nodes of the region.

Every node hands its keys over, because it cannot know without reading all its data and backups
whether they were ever used. `replication.log.writes.key_handover` writes the registers, and
`secretbox` tries the keys from `of_region` when it decrypts.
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

# Separates the key that seals these registers from other keys derived from the cluster secret.
PURPOSE = "handed-keys"
# The length of a register's name in hexadecimal digits, which makes 128 bits.
NAME_CHARS = 32


class HandedValue(TypedDict):
    """The value of a register: one set of keys, sealed with the cluster secret."""

    sealed: str


# Declares the registers of this module. When one arrives or changes, cached values are dropped.
KEYS = registers.Kind("handed_keys", HandedValue, apply=registers.invalidate_cache)


def of_region() -> Sequence[KeySet]:
    """Return the sets of keys that the nodes of this region have handed over."""
    return _cached_sets(settings.RS3GW_CLUSTER_SECRET)


def _read_sets(cluster_secret: str) -> list[KeySet]:
    """Decrypt all registers and return their sets of keys, skipping any that cannot be opened.

    This node's own secret key and its former values (`node_secrets`) are tried too, because a
    former cluster secret may be among them.
    """
    secrets_to_try = [cluster_secret, *secretbox.node_secrets()]
    key_sets = []
    for value in KEYS.read_all().values():
        with suppress(SealError):
            plaintext = secretbox.unseal_with_any(secrets_to_try, value["sealed"], purpose=PURPOSE)
            key_sets.append(_decode(plaintext))
    return key_sets


# `_read_sets` with a cache, whose key is the cluster secret.
_cached_sets = cache.cached(_read_sets)


def missing_registers() -> Mapping[str, HandedValue]:
    """Return the registers that this node still has to write, as values by register name.

    There is one for each set of keys that this node knows and that has no register under the
    current cluster secret. Without a cluster secret the result is empty.
    """
    cluster_secret = settings.RS3GW_CLUSTER_SECRET
    if not cluster_secret:
        return {}
    own_sets = [secretbox.shared_keys_of(secret_key) for secret_key in secretbox.node_secrets()]
    # A set that was already handed over lacks a register too if the cluster secret has changed.
    known_sets = [*own_sets, *of_region()]
    existing_registers = KEYS.read_all()
    missing = {}
    for keys in known_sets:
        register_name = _name_of(keys)
        if register_name not in existing_registers:
            sealed = secretbox.seal_with(cluster_secret, _encode(keys), purpose=PURPOSE)
            missing[register_name] = HandedValue(sealed=sealed)
    return missing


def _name_of(keys: KeySet) -> str:
    """Return the register name for a set of keys: a keyed hash that reveals nothing about them.

    The name depends on the cluster secret, so the keys are handed over again after a new secret.
    """
    # `derive_key` serves as the keyed hash here; the text to hash is passed as its purpose.
    text_to_hash = f"{PURPOSE}/{_encode(keys).decode()}"
    keyed_hash = secretbox.derive_key(settings.RS3GW_CLUSTER_SECRET, text_to_hash)
    return keyed_hash.hex()[:NAME_CHARS]


def _encode(keys: KeySet) -> bytes:
    """Serialize a set of keys, which maps purposes to keys, as JSON in a fixed order."""
    texts = {purpose: base64.b64encode(key).decode() for purpose, key in keys.items()}
    return json.dumps(texts, sort_keys=True).encode()


def _decode(plaintext: bytes) -> KeySet:
    return {purpose: base64.b64decode(text) for purpose, text in json.loads(plaintext).items()}

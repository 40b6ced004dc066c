"""Lets all nodes decrypt what one node encrypted before it became part of a cluster.

The nodes of a region (a cluster) *seal*, that is encrypt, values that they all need, such as the
secrets of access keys and the data keys of objects. They derive the encryption keys for that from
their common *cluster secret*. A node without a cluster secret derives them from its own
RS3GW_SECRET_KEY instead, the *node secret*. A `KeySet` has the keys that are derived from one node
secret, one key for each purpose.

Nodes that join later must be able to open the values that such a node has sealed. These values lie
in settings, logs, object metadata and backups, and are not rewritten. Instead the node *hands over*
its `KeySet`: it seals the set with the cluster secret, and stores the result in a *register*, a
named value that is replicated to all nodes of the region. Every node does so, because it cannot
know without reading all its data and backups whether its keys were ever used.

`replication.log.writes.key_handover` writes the registers that `missing_registers` returns, and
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


# The registers that hold the key sets. When one of them arrives or changes, the cache behind
# `_cached_sets` is cleared.
KEYS = registers.Kind("handed_keys", HandedValue, apply=registers.invalidate_cache)


def of_region() -> Sequence[KeySet]:
    """Return the sets of keys that the nodes of this region have handed over."""
    return _cached_sets(settings.RS3GW_CLUSTER_SECRET)


def _read_sets(cluster_secret: str) -> list[KeySet]:
    """Decrypt all registers and return their sets of keys, skipping any that cannot be opened.

    A register may have been sealed with a former cluster secret. Such a secret may be among the
    present and former node secrets (`node_secrets`), so those are tried too.
    """
    secrets_to_try = [cluster_secret, *secretbox.node_secrets()]
    key_sets = []
    for value in KEYS.read_all().values():
        with suppress(SealError):
            plaintext = secretbox.unseal_with_any(secrets_to_try, value["sealed"], purpose=PURPOSE)
            key_sets.append(_decode(plaintext))
    return key_sets


# `_read_sets`, with its result cached for each cluster secret.
_cached_sets = cache.cached(_read_sets)


def missing_registers() -> Mapping[str, HandedValue]:
    """Return the registers that this node still has to write, as values by register name.

    A register is missing for each set of keys that this node knows, and that nobody has stored
    sealed with the current cluster secret. Without a cluster secret the result is empty.
    """
    cluster_secret = settings.RS3GW_CLUSTER_SECRET
    if not cluster_secret:
        return {}
    own_sets = [secretbox.shared_keys_of(secret_key) for secret_key in secretbox.node_secrets()]
    # Include the sets that were handed over before: a new cluster secret needs new registers.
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
    """Parse the output of `_encode`."""
    return {purpose: base64.b64decode(text) for purpose, text in json.loads(plaintext).items()}

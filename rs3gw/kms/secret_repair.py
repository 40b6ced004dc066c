"""Gets back the secrets that this region has erased in vain, or that a node has damaged."""

import logging
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from hashlib import sha256
from json import dumps

from replication.log.writes.register_writes import repeat_write
from replication.regions.failover import key_checks
from replication.regions.sharing import share_comparison
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.errors import Rs3gwError
from rs3gw.kms import key_secrets, stored_keys
from rs3gw.kms.key_registers import KEYS, SECRETS, is_secret_missing

logger = logging.getLogger(__name__)
AUTHOR = "comparison"


def fetch_erased_secrets() -> None:
    """Ask other regions for the secrets of keys that they have kept."""
    for region in key_checks.regions_with_keys() if _lacks_secrets() else ():
        try:
            compare_with_region(region, repairs=True)
        except Rs3gwError as error:
            logger.warning("%s cannot be asked for erased encryption keys: %s", region, error)


@cached_while_quiet
def _lacks_secrets() -> bool:
    return any(is_secret_missing(one.name, one.json) for one in SECRETS.current())


def compare_with_region(region: str, *, repairs: bool) -> list[str]:
    """Return the labels of the keys whose state or secrets differ; raises `PeerError`."""
    if region not in key_checks.regions_with_keys():
        return []
    scopes = KEYS.scope, SECRETS.scope
    differing = {one for one in share_comparison.differing_settings(region) if one[0] in scopes}
    if differing and repairs:
        share_comparison.resend_differing_settings(region, author=AUTHOR, only=differing)
    ids = {name.partition("/")[0] for _, name in differing}
    return sorted(key.label if (key := stored_keys.by_id(one)) else one for one in ids)


def secret_digests() -> dict[str, str]:
    """Return a digest of each wrapped secret, by the name of its register and its write."""
    return {
        f"{one.name} {one.actor}:{one.seq}": sha256(
            dumps(one.json, sort_keys=True).encode()
        ).hexdigest()
        for one in SECRETS.current()
    }


def resend_intact_secrets(writes: Collection[str]) -> list[str]:
    """Write those of some `secret_digests` again that unwrap here, and return them."""
    sent = []
    for wanted in writes:
        name = wanted.rpartition(" ")[0]
        key_id, version, _ = name.split("/", 2)
        key, last = stored_keys.by_id(key_id), SECRETS.last_write(name)
        if key and last and last.value:
            with suppress(Rs3gwError, LookupError, ValueError):
                key_secrets.unwrap(replace(key, versions={version: {name: last.value}}), version)
                repeat_write(last, author=AUTHOR)
                sent.append(wanted)
    return sent

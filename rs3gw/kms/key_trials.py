"""Tries whether this node can use the enabled keys."""

import threading
from collections.abc import Mapping, Sequence
from functools import partial

from rs3gw.common import process_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.kms import key_secrets, secret_cache, stored_keys
from rs3gw.kms.stored_keys import Key, KeyState

PATIENCE_SECONDS = 0.5
_is_trying = threading.Lock()
_recent: dict[str, str] = process_state.resettable({})


def try_on_this_node() -> dict[str, str]:
    """Unwrap each version now, past the cache; return the problems by the labels of their keys."""
    problems, outage = {}, ""
    for key in _enabled_keys():
        if key.value.vault_key and outage:
            problems[key.label] = outage
        elif error := _first_error(key):
            problems[key.label] = error.message
            if error.retryable and key.value.vault_key and key.versions:
                outage = error.message
    return problems


def recent_problems() -> Mapping[str, str]:
    """Return what requests find. A Vault that hangs is reported by a later call.

    The worker calls this for the alerts, which also keeps the node's token renewed.
    """
    keys = _enabled_keys()
    if _is_trying.acquire(blocking=False):
        thread = threading.Thread(target=_try_as_requests, args=[keys], name="keys", daemon=True)
        thread.start()
        thread.join(PATIENCE_SECONDS)
    return {key.label: problem for key in keys if (problem := _recent.get(key.id))}


def _try_as_requests(keys: Sequence[Key]) -> None:
    try:
        for key in keys:
            if key.value.vault_key and key.versions:
                # A raised `min_decryption_version` ends the oldest version first.
                version = min(key.versions, key=key.number_of)
                fetch = partial(key_secrets.unwrap, key, version)
                _recent[key.id] = secret_cache.get(f"{key.id}/{version}", fetch).problem
            else:
                _recent[key.id] = str(_first_error(key) or "")
    finally:
        _is_trying.release()


def _first_error(key: Key) -> Rs3gwError | None:
    try:
        for version in key.versions or [""]:
            key_secrets.unwrap(key, version)
    except Rs3gwError as error:
        return error
    return None


def _enabled_keys() -> list[Key]:
    return [key for key in stored_keys.all_keys() if key.state is KeyState.ENABLED]

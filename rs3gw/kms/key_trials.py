"""Tries whether this node can use the enabled keys: their newest versions, and those in use."""

import threading
from collections.abc import Mapping, Sequence
from functools import partial

from django.db import connections

from rs3gw.common import process_state
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.errors import Rs3gwError
from rs3gw.kms import key_secrets, secret_cache, stored_keys, version_usage
from rs3gw.kms.core.secret_ledger import KEYS_OF_AN_OUTAGE
from rs3gw.kms.stored_keys import Key, KeyState
from rs3gw.kms.vault_http import VaultAway

PATIENCE_SECONDS = 0.5
SEARCH_SECONDS_MAX = 5.0
_is_trying = threading.Lock()
# By the ID of a key, the problems of its versions.
_recent: dict[str, dict[str, str]] = process_state.resettable({})
_is_any_used = cached_while_quiet(
    version_usage.is_any_used, is_lasting=lambda found: found is not None
)


def try_on_this_node() -> dict[str, str]:
    """Unwrap each version now, past the cache; return the problems by the labels of their keys."""
    problems: dict[str, str] = {}
    away: dict[str, str] = {}
    for key in _enabled_keys():
        vault_key = key.value.vault_key
        if vault_key in away or (vault_key and len(away) >= KEYS_OF_AN_OUTAGE):
            problems[key.label] = away.get(vault_key) or min(away.values())
        elif errors := _errors_by_version(key):
            error = errors.get(key.newest_version) or list(errors.values())[-1]
            if isinstance(error, VaultAway):
                away[vault_key] = error.message
            if error.retryable or may_be_needed(key, frozenset(errors)):
                problems[key.label] = error.message
    return problems


def may_be_needed(key: Key, versions: frozenset[str]) -> bool:
    return key.newest_version in versions or _is_any_used(versions, SEARCH_SECONDS_MAX) is not False


def recent_problems() -> Mapping[str, str]:
    """Return what requests find. What takes long to find out is reported by a later call.

    The worker calls this for the alerts, which also keeps the node's token renewed.
    """
    keys = _enabled_keys()
    if _is_trying.acquire(blocking=False):
        thread = threading.Thread(target=_try_as_requests, args=[keys], name="keys", daemon=True)
        thread.start()
        thread.join(PATIENCE_SECONDS)
    return {
        key.label: found.get(key.newest_version) or min(found.values())
        for key in keys
        if (found := _recent.get(key.id))
        and (key.newest_version in found or _is_any_used(frozenset(found), PATIENCE_SECONDS))
    }


def _try_as_requests(keys: Sequence[Key]) -> None:
    try:
        for key in keys:
            if key.value.vault_key and key.versions:
                _recent[key.id] = _problems_in_vault(key)
            else:
                _recent[key.id] = {v: error.message for v, error in _errors_by_version(key).items()}
    finally:
        _is_trying.release()
        # A login looks up the other nodes.
        connections.close_all()


def _problems_in_vault(key: Key) -> dict[str, str]:
    def problem_of(version: str) -> str:
        fetch = partial(key_secrets.unwrap, key, version)
        return secret_cache.get((key.value.vault_key, key.id, version), fetch).problem

    if problem := problem_of(key.newest_version):
        return {key.newest_version: problem}
    problems = {}
    # A raised `min_decryption_version`, or a key that was made again, ends the oldest ones first.
    for version in sorted(key.versions, key=key.number_of):
        if not (problem := problem_of(version)):
            break
        problems[version] = problem
    return problems


def _errors_by_version(key: Key) -> dict[str, Rs3gwError]:
    errors = {}
    for version in key.versions or [""]:
        try:
            key_secrets.unwrap(key, version)
        except Rs3gwError as error:
            errors[version] = error
            if error.retryable and key.value.vault_key:
                break
    return errors


def _enabled_keys() -> list[Key]:
    return [key for key in stored_keys.all_keys() if key.state is KeyState.ENABLED]

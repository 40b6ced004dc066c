"""Decides whether a login by AppRole can be tried without locking its role.

By default, Vault locks a role at the fifth wrong login, whoever sends it. It starts to count anew
only after a good login or after 15 minutes without a wrong one, so no backoff of single nodes would
be slow enough for many of them.
"""

from collections.abc import Mapping, Sequence
from hashlib import sha256
from typing import NamedTuple

# A minute more than Vault's.
COUNTER_RESET_SECONDS = 16 * 60
REPEAT_SECONDS = 3600
WRONG_LOGINS_MAX = 4
# When the secret IDs of all nodes end together, this leaves a try for a new one.
REFUSED_NODES_MAX = 3
ALREADY_REFUSED = (
    "Vault has refused its role ID or secret ID. Put a new secret ID into "
    "RS3GW_VAULT_SECRET_ID_FILE. This one is tried only once an hour, or Vault would lock the role."
)
NEARLY_LOCKED = (
    "Vault has refused several logins of its role, and would soon lock it for all nodes. Give the "
    "nodes new secret IDs. Logins go on after a good one, or 16 minutes after the last wrong one."
)


class Attempt(NamedTuple):
    """A login that Vault has judged. `role` and `login` are fingerprints, `at` is in seconds."""

    role: str
    login: str
    at: float
    is_accepted: bool


def fingerprint(*parts: str) -> str:
    return sha256("\0".join(parts).encode(errors="replace")).hexdigest()[:24]


def why_not(role: str, login: str, by_node: Mapping[str, Sequence[Attempt]], now: float) -> str:
    """Return why a login must wait; "" if it may be sent."""
    attempts = [(one, node) for node, own in by_node.items() for one in own if one.role == role]
    attempts.sort(key=lambda pair: pair[0].at, reverse=True)
    last = next((one for one, _ in attempts if one.login == login), None)
    if last and not last.is_accepted and now - last.at < REPEAT_SECONDS:
        return ALREADY_REFUSED
    refused_nodes, next_at = [], now
    for one, node in attempts:
        if one.is_accepted or next_at - one.at >= COUNTER_RESET_SECONDS:
            break
        refused_nodes.append(node)
        next_at = one.at
    is_kept_for_new = last is not None and len(set(refused_nodes)) >= REFUSED_NODES_MAX
    return NEARLY_LOCKED if is_kept_for_new or len(refused_nodes) >= WRONG_LOGINS_MAX else ""

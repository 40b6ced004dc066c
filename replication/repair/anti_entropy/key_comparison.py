"""Compares the secrets of encryption keys with a member, by their content.

Registers are otherwise compared by their last write, which a damaged one still names.
"""

from collections.abc import Mapping
from typing import TypedDict

from cluster.core.node import NodeInfo
from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, call, json_of
from rs3gw.common.crypto import named_keys


class SecretDigests(TypedDict):
    digests: dict[str, str]
    repairs: bool


#: Answers which secrets of encryption keys differ. With `repairs`, intact ones are sent instead.
COMPARE_SECRETS = Endpoint(
    "POST",
    "/_cluster/encryption-keys/compare",
    request=json_of(SecretDigests),
    answer=json_of(list[str]),
    timeout_seconds=20.0,
)


@serve(COMPARE_SECRETS)
def handle_comparison(_: Caller, request: SecretDigests) -> list[str]:
    return _unrepaired(_differing(request["digests"]), repairs=request["repairs"])


def are_secrets_equal(node: NodeInfo, *, repairs: bool) -> bool:
    """Return whether both nodes have the same secrets, or the intact ones were sent again."""
    if not named_keys.exist():
        return True
    request = SecretDigests(digests=named_keys.service().secret_digests(), repairs=repairs)
    differing = call(node, COMPARE_SECRETS, request)
    return not _unrepaired(differing, repairs=repairs)


def _differing(theirs: Mapping[str, str]) -> list[str]:
    ours = named_keys.service().secret_digests()
    return [write for write, digest in ours.items() if theirs.get(write, digest) != digest]


def _unrepaired(differing: list[str], *, repairs: bool) -> list[str]:
    sent = named_keys.service().resend_intact_secrets(differing) if repairs else []
    return [write for write in differing if write not in sent]

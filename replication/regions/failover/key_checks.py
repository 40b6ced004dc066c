"""Asks the nodes of this region about encryption keys, before it takes over or erases one."""

from django.conf import settings

from cluster import selectors as cluster
from cluster.peer.serving import Caller, serve
from cluster.rpc import EMPTY, Endpoint, call_many, json_of
from replication.log.errors import ControlError
from rs3gw.common import identity
from rs3gw.common.crypto import named_keys

NAMES_SHOWN = 5
#: Tries each enabled encryption key, and answers why it fails for those that do.
TRY_KEYS = Endpoint(
    "GET",
    "/_cluster/encryption-keys",
    request=EMPTY,
    answer=json_of(dict[str, str]),
    timeout_seconds=20.0,
)
#: Answers the deletions of encryption keys whose wait has ended.
DUE_KEYS = Endpoint(
    "GET", "/_cluster/encryption-keys/due", request=EMPTY, answer=json_of(list[str])
)


@serve(DUE_KEYS)
def handle_due(_: Caller, __: None) -> list[str]:
    return list(named_keys.service().due_deletions())


def is_due_on_all_nodes(deletion: str) -> bool:
    """A node that has missed a cancellation, or whose clock is ahead, must not erase a key."""
    replies = call_many(cluster.registered_peers(), DUE_KEYS, None)
    answers = [*replies.answers.values(), list(named_keys.service().due_deletions())]
    return not replies.errors and all(deletion in due for due in answers)


@serve(TRY_KEYS)
def handle_trial(_: Caller, __: None) -> dict[str, str]:
    return named_keys.service().try_on_this_node()


def require_usable() -> None:
    """Raise `ControlError` unless each node that is up can use each enabled key."""
    if not named_keys.exist():
        return
    replies = call_many([node for node in cluster.routable() if not node.is_self], TRY_KEYS, None)
    own = named_keys.service().try_on_this_node()
    for node, problems in {identity.load().node_id: own, **replies.answers}.items():
        if names := sorted(problems)[:NAMES_SHOWN]:
            raise ControlError(
                f"{node} in {settings.RS3GW_REGION} cannot use these encryption keys: "
                f"{', '.join(names)}. {problems[names[0]]} Correct that, or disable the keys."
            )
    if silent := ", ".join(sorted(replies.errors)):
        raise ControlError(f"The encryption keys could not be tried on {silent}. Try again.")

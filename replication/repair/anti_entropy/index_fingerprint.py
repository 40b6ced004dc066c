"""Short hashes of a node's index and settings. While they stay the same, so does a comparison."""

import hashlib
from typing import TypedDict

from cluster.errors import PeerError
from cluster.peer.serving import Caller, serve
from cluster.rpc import MEMBERS_AND_REGIONS, Endpoint, call, json_of
from cluster.rpc.body_formats import EMPTY
from cluster.rpc.calls import Peer
from replication.repair.anti_entropy import index_queries, index_sums
from rs3gw.common.commit_detection import cached_while_quiet

_ALL_TIMES = 2**62


class Fingerprint(TypedDict):
    """`entries` is "" while the sums are not ready. Other regions get no `settings`."""

    entries: str
    settings: str


#: Answers a hash of the index in `entries`, and to members one of the settings in `settings`.
#: By: members, and regions of 0.6.0
FINGERPRINT = Endpoint(
    "GET",
    "/_cluster/fingerprint",
    request=EMPTY,
    answer=json_of(Fingerprint),
    timeout_seconds=10.0,
    scopes=MEMBERS_AND_REGIONS,
)


def _read_entries_hash() -> str:
    if not index_sums.update():
        return ""
    sums = index_sums.section_sums()
    return hashlib.sha256(repr(sums).encode()).hexdigest()[:32]


def _read_current_entries_hash() -> str:
    """Return the hash of the index if its sums are up to date, and otherwise ""."""
    return entries_hash() if index_sums.is_current() else ""


def _read_settings_hash() -> str:
    control = index_queries.control_state_checksum(_ALL_TIMES)
    return f"{control}.{index_queries.revisions_checksum(_ALL_TIMES)}"


entries_hash = cached_while_quiet(_read_entries_hash, is_lasting=bool)
# Unlike `entries_hash`, this never updates the sums, which may take seconds.
current_entries_hash = cached_while_quiet(_read_current_entries_hash)
_settings_hash = cached_while_quiet(_read_settings_hash)


def local() -> Fingerprint:
    return {"entries": entries_hash(), "settings": _settings_hash()}


def fetch(peer: Peer) -> Fingerprint | None:
    """Return a peer's fingerprint; None if it has none, or is down."""
    try:
        answer = call(peer, FINGERPRINT, None)
    except PeerError:
        return None
    return answer if answer["entries"] else None


@serve(FINGERPRINT)
def handle_request(caller: Caller, _: None) -> Fingerprint:
    return local() if caller.is_member else {"entries": entries_hash(), "settings": ""}

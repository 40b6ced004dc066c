"""Compares this node's clock with those of members and paired regions."""

from typing import TypedDict

from django.db.models import Max

from cluster import selectors as cluster
from cluster.core.diagnoses import Cause
from cluster.errors import PeerRefused
from cluster.peer.serving import Caller, serve
from cluster.rpc import EMPTY, MEMBERS_AND_REGIONS, Endpoint, Peer, call_many, json_of
from replication.clocks import clock_readings
from replication.clocks.core.clock_history import RECEIVED_AHEAD_MS_MAX, Votes
from replication.regions.sync_status import region_watch
from rs3gw.common import clock, hlc, node_confirmation
from rs3gw.storage.models import Bucket, VersionAttribute


class ClockAnswer(TypedDict):
    now_ms: int
    is_set_back: bool
    newest_ms: int


#: Answers `now_ms`, the time of its newest change (`newest_ms`), and `is_set_back` if this node has
#: stored later times.
CLOCK = Endpoint(
    "GET",
    "/_cluster/clock",
    request=EMPTY,
    answer=json_of(ClockAnswer),
    timeout_seconds=2.0,
    scopes=MEMBERS_AND_REGIONS,
)


@serve(CLOCK)
def handle_clock_request(_caller: Caller, _: None) -> ClockAnswer:
    # Repairs store these without advancing the shards.
    found = Bucket.objects.aggregate(Max("create_hlc"), Max("delete_hlc"))
    found |= VersionAttribute.objects.aggregate(Max("set_hlc"))
    newest = max([clock_readings.read_now().newest_hlc, *filter(None, found.values())])
    return {
        "is_set_back": clock_readings.ahead_ms() > 0,
        "newest_ms": hlc.physical_ms(newest),
        "now_ms": clock.now_ms(),
    }


def collect_votes() -> Votes:
    peers: list[Peer] = [*cluster.registered_peers(), *region_watch.paired_nodes()]
    if not peers or not node_confirmation.is_confirmed():
        return Votes(asked=len(peers))
    margin_ms, sent_ms = clock_readings.tolerance_ms() // 2, clock.now_ms()
    replies = call_many(peers, CLOCK, None)
    agreeing = [
        answer
        for answer in replies.answers.values()
        if sent_ms - margin_ms <= answer["now_ms"] <= clock.now_ms() + margin_ms
    ]
    held = [answer["newest_ms"] for answer in agreeing if not answer["is_set_back"]]
    refusing = sum(
        isinstance(error, PeerRefused) and error.cause is Cause.CLOCK
        for error in replies.errors.values()
    )
    return Votes(
        asked=len(peers),
        agreeing=len(agreeing),
        steady=len(held),
        held_ms=max((one for one in held if one <= sent_ms + RECEIVED_AHEAD_MS_MAX), default=0),
        differing=len(replies.answers) - len(agreeing) + refusing,
        lead_ms=max([0, *(answer["now_ms"] - sent_ms for answer in agreeing)]),
    )

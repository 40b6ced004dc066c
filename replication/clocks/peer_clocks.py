"""Compares this node's clock with those of members and paired regions."""

from typing import TypedDict

from cluster import selectors as cluster
from cluster.peer.serving import Caller, serve
from cluster.request_signing import is_clock_refusal
from cluster.rpc import EMPTY, MEMBERS_AND_REGIONS, Endpoint, Peer, call_many, json_of
from replication.clocks import clock_readings
from replication.clocks.core.clock_history import Votes
from replication.regions.sync_status import region_watch
from rs3gw.common import clock, node_confirmation


class ClockAnswer(TypedDict):
    now_ms: int
    is_set_back: bool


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
    return {"is_set_back": clock_readings.ahead_ms() > 0, "now_ms": clock.now_ms()}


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
    refusing = sum(is_clock_refusal(error.message) for error in replies.errors.values())
    return Votes(
        asked=len(peers),
        agreeing=len(agreeing),
        steady=sum(not answer["is_set_back"] for answer in agreeing),
        differing=len(replies.answers) - len(agreeing) + refusing,
        lead_ms=max([0, *(answer["now_ms"] - sent_ms for answer in agreeing)]),
    )

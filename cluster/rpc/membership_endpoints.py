"""The endpoints with which nodes find, watch and inform each other."""

from typing import Any, NotRequired, TypedDict

from cluster.core.gossip import GossipMessage, GossipReply, message_from_json, reply_from_json
from cluster.core.membership import MemberRecord, record_from_json, records_from_json
from cluster.rpc.body_formats import EMPTY, JSON_OBJECT, Format, json_of
from cluster.rpc.endpoint import MEMBERS_AND_REGIONS, Endpoint
from rs3gw.common.json_codec import Text


class NodeIdentity(TypedDict, total=False):
    node_id: str
    unconfirmed: str


class Heartbeat(TypedDict, total=False):
    incarnation: int


class HeartbeatAnswer(TypedDict):
    node_id: str
    incarnation: NotRequired[int]
    agrees: NotRequired[bool]
    digest: NotRequired[str]
    members: NotRequired[str]


class HangNotice(TypedDict):
    part: Text
    text: Text


class ProbeRequest(TypedDict):
    nodes: list[str]


class ProbeAnswer(TypedDict):
    heard: list[str]


class _Table(TypedDict):
    node_id: str
    records: Any


# The id of the responding node, and its membership table.
MemberTable = tuple[str, tuple[MemberRecord, ...]]
_COMPACT = json_of(dict[str, Any], is_compact=True)
_RECORD: Format[MemberRecord] = _COMPACT.converted(
    lambda data: record_from_json(data.get("record")), lambda record: {"record": record.to_json()}
)
_TABLE: Format[MemberTable] = json_of(_Table).converted(
    lambda data: (data["node_id"], records_from_json(data["records"])),
    lambda table: _Table(node_id=table[0], records=[record.to_json() for record in table[1]]),
)

#: Answers while the node is up. An unconfirmed node answers 503 `NodeUnconfirmed` on every path;
#: here it adds its `node_id`, and in `unconfirmed` a token by which it recognises itself.
PING = Endpoint(
    "GET",
    "/_cluster/ping",
    request=EMPTY,
    answer=json_of(NodeIdentity),
    timeout_seconds=3.0,
    scopes=MEMBERS_AND_REGIONS,
)
#: Proves that both sides are up. `agrees`: the receiver has the sender's newest record; `members`:
#: the [nodes that it counts](#results), as in `X-Rs3gw-Members`.
HEARTBEAT = Endpoint(
    "POST",
    "/_cluster/heartbeat",
    request=json_of(Heartbeat, is_compact=True),
    answer=json_of(HeartbeatAnswer),
)
#: Reports that the sender's `disk` or `database` (`part`) hangs. It is repeated while that lasts,
#: and is no sign of life: the sender answers every request with 503 meanwhile.
HANG = Endpoint(
    "POST", "/_cluster/hang", request=json_of(HangNotice), answer=EMPTY, timeout_seconds=2.0
)
#: Compares digests of the membership and exchanges what differs, with the `sections` of the
#: sender's [report](#the-report).
GOSSIP: Endpoint[GossipMessage, GossipReply] = Endpoint(
    "POST",
    "/_cluster/gossip",
    request=_COMPACT.converted(message_from_json, GossipMessage.to_json),
    answer=JSON_OBJECT.converted(reply_from_json, GossipReply.to_json),
)
#: Answers which of the named nodes the receiver can reach now.
PROBE = Endpoint(
    "POST",
    "/_cluster/probe",
    request=json_of(ProbeRequest, is_compact=True),
    answer=json_of(ProbeAnswer),
)
#: Adds the sender to the membership and answers with all members.
JOIN = Endpoint("POST", "/_cluster/join", request=_RECORD, answer=_TABLE, timeout_seconds=2.0)
#: Reports that the sender has left.
LEAVE = Endpoint("POST", "/_cluster/leave", request=_RECORD, answer=_TABLE)
# The timeout is long enough for two rounds of votes and a broadcast.
#: Asks to join.
#: By: new nodes with a join token
INTRODUCE = Endpoint(
    "POST",
    "/_cluster/introduce",
    request=JSON_OBJECT,
    answer=JSON_OBJECT,
    timeout_seconds=15.0,
    scopes=("join",),
)

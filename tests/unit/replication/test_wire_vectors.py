"""Messages of protocol version 1, byte for byte: every later release must read them.

A release that changes a file in `tests/vectors/wire-1` does not understand its predecessors.
"""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from cluster.core.gossip import GossipMessage, GossipReply, message_from_json, reply_from_json
from cluster.core.membership import Membership
from cluster.request_signing import PeerRequest, sign, verify
from replication.core.events import EventKind, ReplicationEvent
from replication.log.core.batch_encoding import (
    Batch,
    ItemResult,
    decode_batch,
    decode_results,
    encode_batch,
    encode_results,
)
from rs3gw.bodies.core import encrypted_streams
from rs3gw.bodies.core.encrypted_streams import LinkKey
from rs3gw.common.crypto.secretbox import unseal_with
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage.core.siblings import ConcurrentWinner
from tests.unit.cluster.nodes import record

RECORDED = Path(__file__).resolve().parents[2] / "vectors" / "wire-1"
SECRET = "the secret that both sides share"
INCARNATION = "0192f0c1-2d3e-7a4b-8c5d-6e7f8091a2b3"
BODY = b"hello, other side"
SHA256 = "7" * 64


def batch():
    """Return what `batch.bin` holds."""
    first = ReplicationEvent(
        kind=EventKind.PUT_OBJECT,
        bucket="photos",
        key="2024/å.jpg",
        payload={"etag": "e" * 32, "size": len(BODY), "content_type": "image/jpeg"},
        event_id="0192f0c1-0000-7000-8000-000000000001",
        actor=0x1234_5678_9ABC_DE00,
        seq=41,
        hlc=1_700_000_000_000 << 16 | 3,
        origin_node="node-1",
        origin_region="us-east-1",
        via=("node-2",),
        bucket_incarnation=INCARNATION,
        version_id="null",
        context=VectorClock({7: 9}),
        body_sha256=SHA256,
        body_size_bytes=len(BODY),
        created_at_ms=1_700_000_000_000,
    )
    second = ReplicationEvent(
        kind=EventKind.DELETE_BUCKET_TAGGING,
        bucket="photos",
        actor=0x1234_5678_9ABC_DE00,
        seq=42,
        hlc=1_700_000_000_001 << 16,
        created_at_ms=1_700_000_000_001,
    )
    return Batch(
        sender_node="node-1",
        sender_region="us-east-1",
        cluster_id="6f1c2f6e-5a0b-4a3e-9d1e-7f0f6f7f2b61",
        events=(first, second),
        inline_bodies={SHA256: BODY},
        through={7: 9},
        bucket_records={INCARNATION: {"name": "photos", "owner": "root", "seq": 1}},
    )


def every_kind():
    """Return what `kinds.bin` holds: an event of each kind that version 1 began with."""
    names = RECORDED.joinpath("kinds.txt").read_text().split()
    events = tuple(
        ReplicationEvent(
            kind=EventKind(name),
            bucket="photos",
            key="k",
            payload={"value": {"a": [1, None]}},
            actor=7,
            seq=seq,
            hlc=seq << 16,
        )
        for seq, name in enumerate(names, start=1)
    )
    return Batch(sender_node="node-1", sender_region="us-east-1", cluster_id="c", events=events)


RESULTS = [
    ItemResult(actor=7, seq=1, code="applied"),
    ItemResult(actor=7, seq=2, code="parked", reason="clock_skew: its clock is 90 s ahead"),
    ItemResult(
        actor=7,
        seq=3,
        code="superseded",
        newer=ConcurrentWinner(9, VectorClock({7: 2}), VectorClock({8: 1})),
    ),
]
MEMBER = record(
    "node-1", 3, actor=7, version="0.1.0", s3_url="http://a:9000", metadata={"zone": "a"}
)
GOSSIP = GossipMessage(
    incarnation=3,
    digest=Membership([MEMBER]).digest(),
    records=(MEMBER,),
    sections={"frontiers": {"7": 3}, "disk": [1, 2]},
)
REPLY = GossipReply(node_id="node-1", incarnation=3, digest=GOSSIP.digest, records=(MEMBER,))
REQUEST = PeerRequest(
    method="POST",
    target="/_cluster/events",
    body_sha256=SHA256,
    node_id="node-1",
    scope="a-cluster",
    unix_seconds=1_700_000_000,
    nonce="once",
    actor=7,
    epoch=2,
)


def read(name):
    return RECORDED.joinpath(name).read_bytes()


def as_json(value):
    return json.dumps(value, sort_keys=True).encode()


WRITTEN = {
    "batch.bin": lambda: encode_batch(batch()),
    "kinds.bin": lambda: encode_batch(every_kind()),
    "results.json": lambda: encode_results(RESULTS),
    "gossip.json": lambda: as_json(GOSSIP.to_json()),
    "reply.json": lambda: as_json(REPLY.to_json()),
    "signature.json": lambda: as_json(sign(REQUEST, SECRET)),
    "frames.bin": lambda: b"".join(
        encrypted_streams.encode(
            [b"hello " * 99], about="events", salt=b"s" * 32, key=LinkKey.of(SECRET)
        )
    ),
}


@pytest.mark.parametrize("name", WRITTEN)
def test_wire_version_1_encoding_matches_vectors(name):
    # Batches now begin with format 2, and are otherwise the same.
    start = 1 if name in ("batch.bin", "kinds.bin") else 0
    assert WRITTEN[name]()[start:] == read(name)[start:]


def test_wire_version_1_vectors_are_decoded():
    headers = json.loads(read("signature.json"))
    asked = {"method": REQUEST.method, "target": REQUEST.target, "now": REQUEST.unix_seconds}
    stream = encrypted_streams.decode(
        [read("frames.bin")], about="events", keys=[LinkKey.of(SECRET)]
    )

    assert decode_batch(read("batch.bin")) == batch()
    assert decode_batch(read("batch-zstd.bin")) == batch()
    assert decode_batch(read("kinds.bin")).events == tuple(
        replace(event, created_at_ms=event.seq) for event in every_kind().events
    )
    assert decode_results(read("results.json")) == RESULTS
    assert message_from_json(json.loads(read("gossip.json"))) == GOSSIP
    assert reply_from_json(json.loads(read("reply.json"))) == REPLY
    assert verify(headers=headers, secret=SECRET, **asked) == REQUEST
    assert b"".join(stream) == b"hello " * 99
    assert unseal_with(SECRET, read("sealed.txt").decode(), purpose="pairing") == b"a key"

"""Parsers of network input succeed or raise an expected error."""

import base64
import gzip
import io
import json
import random
import tarfile
from functools import partial

import pytest
from rest_framework.exceptions import ParseError

from cluster.core import gossip, token_states
from cluster.rpc.body_formats import PARSE_ERRORS
from replication.log.core import batch_encoding
from replication.log.writes import session_tokens
from replication.regions.core import pairing_tokens
from rs3gw.bodies.core import encrypted_streams
from rs3gw.bodies.placing.file_endpoints import WRITE_FILES, SegmentWrite
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.rest.parsers import BoundedJsonParser
from rs3gw.config.yaml_text import read_yaml
from rs3gw.s3.core import (
    chunked_bodies,
    cors_rules,
    object_lock,
    ranges,
    signature_v2,
    signature_v4,
    xml,
)
from rs3gw.s3.core.policies import acl_documents, ownership, policy_parser
from rs3gw.s3.lifecycle.core import lifecycle_xml
from rs3gw.s3.objects.core import archives, form_data, form_policy
from rs3gw.s3.replication_rules.core import replication_xml
from rs3gw.server.http_limits import ServerLimits
from rs3gw.server.http_parser import RequestParser
from rs3gw.storage.core.file_segments import Cutter
from rs3gw.storage.core.pieces import WHOLE, Piece
from rs3gw.storage.disks.segment_writes import TemporaryFile, Terms
from tests.property.fuzz import documents
from tests.property.fuzz.mutation import IS_LONG, RUNS, bounded, mutate

# Parsers are quick: each gets so many inputs for one request to a whole node.
PARSED_PER_RUN = 10
DIRECTORY = acl_documents.AccountDirectory(known={"root"}.__contains__, resolve={}.get)
POST_POLICY = (
    b'{"expiration":"2036-01-01T00:00:00Z","conditions":[{"bucket":"b"},'
    b'["starts-with","$key","a"],["content-length-range",1,9]]}'
)
BATCH = batch_encoding.encode_batch(
    batch_encoding.Batch(
        sender_node="a", sender_region="b", cluster_id="c", inline_bodies={"0" * 64: b"body"}
    )
)
FRAMES = b"".join(
    encrypted_streams.encode([b"plain bytes" * 9], about="x", salt=b"0" * 32, level=1)
)
GOSSIP = json.dumps({"incarnation": 1, "digest": "d", "sections": {"a": 1}, "records": []}).encode()
HTTP = (
    b"PUT /a?b HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nX-A: 1\r\n\r\nabc"
    b"PUT /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"
)
QUERY = (
    b"X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AK%2F20260101%2Fus-east-1%2Fs3%2F"
    b"aws4_request&X-Amz-Date=20260101T000000Z&X-Amz-Expires=60&X-Amz-SignedHeaders=host&"
    b"X-Amz-Signature=" + b"0" * 64
)


NOW = 1_767_225_630.0


def read_chunked(data):
    decoder = chunked_bodies.ChunkedBody(io.BytesIO(data).read, decoded_bytes=6, signer=None)
    assert sum(map(len, decoder)) == 6


def read_form(data):
    form = form_data.read_form(io.BytesIO(data).read, b"b")
    assert sum(map(len, form.file)) <= len(data)


def read_query(data):
    pairs = signature_v4.parse_query(data.decode("latin-1"))
    signature_v4.canonical_query(pairs)
    signature_v4.check_time(signature_v4.parse_query_signature(pairs), NOW)


def read_query_v2(data):
    pairs = signature_v4.parse_query(data.decode("latin-1"))
    claim = signature_v2.parse_query_signature(dict(pairs))
    signature_v2.check_time(claim, NOW)
    for text in signature_v2.strings_to_sign(
        method="GET", path="/b/k", pairs=pairs, headers={}, expires=claim.expires
    ):
        signature_v2.sign("secret", text)


def read_authorization(data):
    headers = {"authorization": data.decode("latin-1"), "x-amz-date": "20260101T000000Z"}
    claim = signature_v4.parse_header_signature(headers)
    signature_v4.check_scope(claim.scope, regions=["us-east-1"])
    signature_v4.check_time(claim, NOW)


def read_post_policy(data):
    found = form_policy.parse_post_policy(base64.b64encode(data).decode())
    found.check({"key": "a"}, bucket="b", now=found.expires_at.replace(year=2000))


def read_http(data):
    parser = RequestParser(ServerLimits())
    for start in range(0, len(data), 50):
        parser.feed(data[start : start + 50])
    assert all(request.body_bytes <= len(data) for request in parser.requests)


def read_json(data):
    json.dumps(BoundedJsonParser().parse(io.BytesIO(data)), allow_nan=False)


def as_text(read):
    return lambda data: read(data.decode("utf-8", "replace"))


def as_json(read):
    return lambda data: read(json.loads(data))


def read_archive(data):
    for member in archives.members(iter([data]), bytes_max=2**20):
        assert sum(map(len, member.chunks)) == member.size_bytes


def pack():
    """Return an archive whose names need each kind of header."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name in ("a", "d" * 150, "ö"):
            info = tarfile.TarInfo(name)
            info.size = 5
            archive.addfile(info, io.BytesIO(b"hello"))
    return buffer.getvalue()


def last_segment(*files):
    """Return a request of `files/write` that has every field."""
    segment = Cutter(files, "no hash", 0).cut([b"some bytes"], "0" * 64)
    begun = dict.fromkeys(files, TemporaryFile("disk", f"new-{0:016}-{0:016}"))
    terms = Terms(name="no hash", file_bytes=10, apart_from=(Piece(2, 1),))
    return WRITE_FILES.request.encode([SegmentWrite(segment, begun, terms)] * 2)


def new_id():
    return "new"


S3 = (Rs3gwError,)
BODIES = {
    "complete": (xml.parse_complete, S3, documents.COMPLETE),
    "delete": (xml.parse_delete, S3, documents.DELETE),
    "location": (partial(xml.parse_bucket, tags_max=50), S3, documents.LOCATION),
    "versioning": (xml.parse_versioning, S3, documents.VERSIONING),
    "tagging": (partial(xml.parse_tagging, tags_max=50), S3, documents.TAGGING),
    "cors": (cors_rules.parse_cors, S3, documents.CORS),
    "lifecycle": (
        partial(lifecycle_xml.parse_lifecycle, new_id=new_id),
        S3,
        documents.LIFECYCLE,
    ),
    "replication": (
        partial(replication_xml.parse_replication, new_id=new_id),
        S3,
        documents.REPLICATION,
    ),
    "acl": (partial(acl_documents.parse_acl, directory=DIRECTORY), S3, documents.ACL),
    "lock": (object_lock.parse_configuration, S3, documents.LOCK),
    "retention": (object_lock.parse_retention, S3, documents.RETENTION),
    "hold": (object_lock.parse_legal_hold, S3, documents.HOLD),
    "ownership": (ownership.parse_ownership_controls, S3, documents.OWNERSHIP),
    "public-access": (ownership.parse_public_access_block, S3, documents.BLOCK),
    "bucket-policy": (
        partial(policy_parser.parse_bucket_policy, bucket="fuzz-0"),
        S3,
        documents.POLICY,
    ),
    "archive": (read_archive, S3, pack()),
    "packed-archive": (read_archive, S3, gzip.compress(pack(), mtime=0)),
    "chunked": (
        read_chunked,
        S3,
        b"3\r\nabc\r\n3\r\ndef\r\n0\r\nx-amz-checksum-crc32:AAAA\r\n\r\n",
    ),
    "form": (read_form, S3, documents.FORM),
    "post-policy": (read_post_policy, S3, POST_POLICY),
    "query": (read_query, S3, QUERY),
    "query-v2": (
        read_query_v2,
        S3,
        b"versionId=1&AWSAccessKeyId=AK&Signature=c2lnbmF0dXJl&Expires=1767229200",
    ),
    "authorization": (
        read_authorization,
        S3,
        b"AWS4-HMAC-SHA256 Credential=AK/20260101/us-east-1/s3/aws4_request, "
        b"SignedHeaders=host;x-amz-date, Signature=" + b"0" * 64,
    ),
    "range": (as_text(partial(ranges.parse_range, size_bytes=9)), S3, b"bytes=1-5"),
    "session-token": (
        as_text(session_tokens.parse_token),
        (session_tokens.MalformedToken,),
        b"77:1,78:2",
    ),
    "http": (read_http, (), HTTP),
    "json": (read_json, (ParseError,), b'{"a": [1, 2.5, "x", null, {"b": true}]}'),
    "yaml": (as_text(read_yaml), S3, b"buckets:\n  photos:\n    owner: root\n    tags: [a, 'b']\n"),
    "batch": (batch_encoding.decode_batch, (batch_encoding.MalformedBatch,), BATCH),
    "results": (
        batch_encoding.decode_results,
        (batch_encoding.MalformedBatch,),
        b'[[77,1,"applied","",5,{"1":2},{}]]',
    ),
    "frames": (
        lambda data: list(encrypted_streams.decode([data], about="x", keys=())),
        (encrypted_streams.BrokenStream,),
        FRAMES,
    ),
    "copies": (WRITE_FILES.request.decode, PARSE_ERRORS, last_segment(WHOLE, Piece(1, 1))),
    "pieces": (WRITE_FILES.request.decode, PARSE_ERRORS, last_segment(Piece(2, 0), Piece(2, 2))),
    "gossip": (as_json(gossip.message_from_json), (Rs3gwError, ValueError, RecursionError), GOSSIP),
    "pairing-token": (
        as_text(pairing_tokens.PairingToken.from_text),
        (pairing_tokens.BadToken,),
        pairing_tokens.PairingToken(invite_id="a", secret="b", region="c", endpoint="d:1")
        .to_text()
        .encode(),
    ),
    "join-token": (
        as_text(token_states.region_and_seeds),
        S3,
        token_states.format_token("a" * 12, "b" * 43, "eu-west-1", ["node-1:9001"]).encode(),
    ),
}


@pytest.mark.parametrize("name", BODIES)
def test_parsers_accept_input_or_raise_expected_error(name):
    read, anticipated, sound = BODIES[name]
    # Not by Hypothesis: it takes a hundred times as long as most of these parsers.
    rng = random.Random(None if IS_LONG else name)
    read(sound)
    for _ in range(RUNS * PARSED_PER_RUN):
        data = mutate(rng, sound)
        try:
            with bounded():
                read(data)
        except anticipated as error:
            assert str(error)
        except Exception as error:
            raise AssertionError(f"{name} fails on {data[:2000]!r}") from error

"""What targets receive: S3's event record and its test message."""

import json
from datetime import UTC, datetime
from typing import Any, NamedTuple
from urllib.parse import quote_plus

from rs3gw.common.hlc import physical_ms

_OF_VERSION_2_3 = ("Lifecycle", "ObjectTagging", "ObjectAcl")


class Message(NamedTuple):
    """`message_id` stays the same when a message is repeated; `key` is `bucket/key`."""

    message_id: str
    key: str
    body: bytes


class Facts(NamedTuple):
    """What happened to an object. Queues store the values as a JSON list: add fields at the end."""

    name: str
    owner: str
    principal: str
    address: str
    bucket: str
    key: str
    version_id: str
    size_bytes: int | None
    etag: str | None
    hlc: int
    actor: int
    request_id: str
    node: str
    storage_class: str = ""


def event_message(facts: Facts, rule_id: str, *, target: str, region: str) -> Message:
    sequencer = f"{facts.hlc:016X}{facts.actor:016X}"
    about = {
        "key": quote_plus(facts.key, safe="/"),
        "size": facts.size_bytes,
        "eTag": facts.etag,
        "versionId": None if facts.version_id == "null" else facts.version_id,
        "sequencer": sequencer,
    }
    record: dict[str, Any] = {
        "eventVersion": "2.3" if facts.name.startswith(_OF_VERSION_2_3) else "2.1",
        "eventSource": "aws:s3",
        "awsRegion": region,
        "eventTime": _time(physical_ms(facts.hlc)),
        "eventName": facts.name,
        "userIdentity": {"principalId": facts.principal},
        "requestParameters": {"sourceIPAddress": facts.address},
        "responseElements": {"x-amz-request-id": facts.request_id, "x-amz-id-2": facts.node},
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": rule_id,
            "bucket": {
                "name": facts.bucket,
                "ownerIdentity": {"principalId": facts.owner},
                "arn": f"arn:aws:s3:::{facts.bucket}",
            },
            "object": {name: value for name, value in about.items() if value is not None},
        },
    }
    if facts.storage_class:
        moved = {"destinationStorageClass": facts.storage_class}
        record["lifecycleEventData"] = {"transitionEventData": moved}
    message_id = f"{region}.{target}.{sequencer}.{facts.request_id}"
    return Message(message_id, f"{facts.bucket}/{facts.key}", _json({"Records": [record]}))


def test_message(bucket: str, *, request_id: str, node: str, now_ms: int) -> Message:
    document = {
        "Service": "Amazon S3",
        "Event": "s3:TestEvent",
        "Time": _time(now_ms),
        "Bucket": bucket,
        "RequestId": request_id,
        "HostId": node,
    }
    return Message(request_id, bucket, _json(document))


def _time(ms: int) -> str:
    return f"{datetime.fromtimestamp(ms // 1000, UTC):%Y-%m-%dT%H:%M:%S}.{ms % 1000:03}Z"


def _json(document: dict[str, Any]) -> bytes:
    return json.dumps(document, separators=(",", ":")).encode()

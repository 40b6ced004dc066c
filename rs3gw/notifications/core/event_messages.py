"""Messages for targets: S3's event record and its test message."""

import json
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, NamedTuple
from urllib.parse import quote_plus

from rs3gw.common.hlc import physical_ms

# Amazon writes this instead of an address when no client caused the event.
NO_CLIENT = "s3.amazonaws.com"
_VERSION_2_3_EVENTS = ("Lifecycle", "ObjectTagging", "ObjectAcl")


class Message(NamedTuple):
    """A message for a target.

    Attributes:
        message_id: Stays the same when the message is repeated.
        key: `bucket/key`.
        minio_record: The record in the body, if that has MinIO's format. Brokers need parts of it.
    """

    message_id: str
    key: str
    body: bytes
    minio_record: Mapping[str, Any] | None = None


class EventFacts(NamedTuple):
    """The data of an object event. Queues store the values as a JSON list: add fields at the end.

    Attributes:
        seq: The number of the change among those of `actor`; 0 for a read or a copy.
        user_agent, user_metadata: Only for targets with MinIO's format.
    """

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
    seq: int = 0
    user_agent: str = ""
    user_metadata: Mapping[str, str] | None = None

    @classmethod
    def from_text(cls, text: str) -> EventFacts:
        """Read a queued value, and ignore the fields of later releases."""
        return cls(*json.loads(text)[: len(cls._fields)])

    @property
    def sequencer(self) -> str:
        return f"{self.hlc:016X}{self.actor:016X}"


def message_id_of(facts: EventFacts, target: str, region: str) -> str:
    return f"{region}.{target}.{facts.sequencer}.{facts.request_id}"


def event_message(facts: EventFacts, rule_id: str, *, target: str, region: str) -> Message:
    if ":Delete" not in facts.name:
        # Parsers require both. Stored before 1901a5e7: some queued events lack them.
        facts = facts._replace(size_bytes=facts.size_bytes or 0, etag=facts.etag or "")
    about = {
        "key": quote_plus(facts.key, safe="/"),
        "size": facts.size_bytes,
        "eTag": facts.etag,
        "versionId": None if facts.version_id == "null" else facts.version_id,
        "sequencer": facts.sequencer,
    }
    record: dict[str, Any] = {
        "eventVersion": "2.3" if facts.name.startswith(_VERSION_2_3_EVENTS) else "2.1",
        "eventSource": "aws:s3",
        "awsRegion": region,
        "eventTime": time_text(physical_ms(facts.hlc)),
        "eventName": facts.name,
        "userIdentity": {"principalId": facts.principal},
        "requestParameters": {"sourceIPAddress": facts.address.partition("%")[0] or NO_CLIENT},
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
    message_id = message_id_of(facts, target, region)
    return Message(message_id, f"{facts.bucket}/{facts.key}", as_json({"Records": [record]}))


def test_message(bucket: str, *, request_id: str, node: str, now_ms: int) -> Message:
    document = {
        "Service": "Amazon S3",
        "Event": "s3:TestEvent",
        "Time": time_text(now_ms),
        "Bucket": bucket,
        "RequestId": request_id,
        "HostId": node,
    }
    return Message(request_id, bucket, as_json(document))


def time_text(ms: int) -> str:
    return f"{datetime.fromtimestamp(ms // 1000, UTC):%Y-%m-%dT%H:%M:%S}.{ms % 1000:03}Z"


def as_json(document: object) -> bytes:
    return json.dumps(document, separators=(",", ":")).encode()

"""Messages in MinIO's format, for consumers that were written for MinIO."""

from collections.abc import Mapping
from typing import Any
from urllib.parse import quote_plus

from rs3gw.common import hlc
from rs3gw.notifications.core.event_messages import (
    EventFacts,
    Message,
    as_json,
    message_id_of,
    time_text,
)
from rs3gw.storage.core.objects import ObjectHeaders

# Events that have another name at MinIO.
_NAMES = {
    "LifecycleExpiration:Delete": "ObjectRemoved:Delete",
    "LifecycleExpiration:DeleteMarkerCreated": "ObjectRemoved:DeleteMarkerCreated",
    "LifecycleTransition": "ObjectTransition:Complete",
    "ObjectTagging:Put": "ObjectCreated:PutTagging",
    "ObjectTagging:Delete": "ObjectCreated:DeleteTagging",
}
_HEADERS = (
    *("content_type", "cache_control", "content_disposition"),
    *("content_encoding", "content_language", "expires"),
)


def minio_name(event_name: str) -> str:
    return "s3:" + _NAMES.get(event_name, event_name)


def user_metadata(headers: ObjectHeaders) -> dict[str, str]:
    """Return an object's headers as MinIO lists them in `userMetadata`."""
    found = {name.replace("_", "-"): getattr(headers, name) for name in _HEADERS}
    found = {name: value for name, value in found.items() if value}
    if headers.storage_class != "STANDARD":
        found["x-amz-storage-class"] = headers.storage_class
    for name, value in headers.metadata.items():
        found["X-Amz-Meta-" + "-".join(map(str.capitalize, name.split("-")))] = value
    return dict(sorted(found.items()))


def minio_message(
    facts: EventFacts, *, target: str, region: str, cluster_id: str, endpoint: str
) -> Message:
    """Return the message of an event; `endpoint` is the S3 address of the sending node."""
    name, key = minio_name(facts.name), f"{facts.bucket}/{facts.key}"
    ms, principal = hlc.physical_ms(facts.hlc), {"principalId": facts.principal}
    metadata: Mapping[str, str] = facts.user_metadata or {}
    about = {
        "key": quote_plus(facts.key),
        "size": facts.size_bytes,
        "eTag": facts.etag,
        "contentType": metadata.get("content-type"),
        "userMetadata": metadata,
        "versionId": None if facts.version_id == "null" else facts.version_id,
        # Nanoseconds since 1970. The logical part of the clock orders events in a millisecond.
        "sequencer": f"{ms * 1_000_000 + facts.hlc - hlc.pack(ms):X}",
    }
    response = {
        "x-amz-id-2": facts.node,
        "x-amz-request-id": facts.request_id,
        "x-minio-deployment-id": cluster_id,
        "x-minio-origin-endpoint": endpoint,
    }
    if facts.name.startswith("ObjectAccessed"):
        response["content-length"] = str(facts.size_bytes)
    elif facts.name.startswith(("ObjectRemoved", "ObjectTagging")):
        response["content-length"] = "0"
    record: dict[str, Any] = {
        "eventVersion": "2.0",
        "eventSource": "minio:s3",
        "awsRegion": region,
        "eventTime": time_text(ms),
        "eventName": name,
        "userIdentity": principal,
        "requestParameters": {**principal, "region": region, "sourceIPAddress": facts.address},
        "responseElements": response,
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": "Config",
            "bucket": {
                "name": facts.bucket,
                "ownerIdentity": principal,
                "arn": f"arn:aws:s3:::{facts.bucket}",
            },
            # MinIO leaves out empty values, also a size of 0.
            "object": {field: value for field, value in about.items() if value},
        },
        "source": {"host": facts.address, "port": "", "userAgent": facts.user_agent},
    }
    body = as_json({"EventName": name, "Key": key, "Records": [record]})
    return Message(message_id_of(facts, target, region), key, body, record)


def minio_test_message(request_id: str) -> Message:
    return Message(request_id, "", as_json({"EventName": "s3:TestEvent", "Key": "", "Records": []}))

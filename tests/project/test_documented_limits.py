"""The limits in docs/reference/limits.md are those of the code."""

import pkgutil
import re

from django.conf import settings

from rs3gw.common import typed_values
from tests.helpers.source_files import ROOT

PAGE = ROOT / "docs/reference/limits.md"
ROW = re.compile(r"^\| (?!Limit )([^|]+) \| ([^|]+) \|(?: `(RS3GW_\w+)`)?", re.M)
# The constant behind each row that has no setting.
CONSTANTS = {
    "time that an S3 request waits in that queue": "rs3gw.server.app.WAIT_SECONDS_MAX",
    "request line and headers": "rs3gw.server.http_limits.ServerLimits.head_bytes_max",
    "path and query": "rs3gw.server.http_limits.ServerLimits.target_bytes_max",
    "time to send the headers": "rs3gw.server.http_limits.ServerLimits.head_timeout_seconds",
    "pause within a request or response body": (
        "rs3gw.server.http_limits.ServerLimits.progress_timeout_seconds"
    ),
    "idle time of a connection": "rs3gw.server.http_limits.ServerLimits.idle_timeout_seconds",
    "uploads of a web process that keep a segment in memory": (
        "rs3gw.bodies.placing.arriving_bodies.IN_MEMORY_MAX"
    ),
    "segment of an upload": "rs3gw.storage.core.file_segments.SEGMENT_BYTES",
    "length of a key": "rs3gw.s3.core.name_checks.KEY_BYTES_MAX",
    "metadata of an object": "rs3gw.s3.objects.headers.METADATA_BYTES_MAX",
    "standard headers of an object": "rs3gw.s3.objects.headers.SYSTEM_HEADERS_BYTES_MAX",
    "tags of an object": "rs3gw.s3.core.xml.OBJECT_TAGS_MAX",
    "tags of a bucket": "rs3gw.s3.core.xml.BUCKET_TAGS_MAX",
    "parts of an upload": "rs3gw.s3.core.xml.PARTS_MAX",
    "objects of one DeleteObjects": "rs3gw.s3.core.xml.DELETE_KEYS_MAX",
    "time that a DeleteObjects waits to start; each web process runs two at once": (
        "rs3gw.s3.objects.delete.WAIT_SECONDS_MAX"
    ),
    "time that a DeleteObjects runs; the remaining keys get `SlowDown`": (
        "rs3gw.s3.objects.delete.RUN_SECONDS_MAX"
    ),
    "keys in one page of a listing": "rs3gw.s3.objects.list_operations.KEYS_MAX",
    "XML document": "rs3gw.s3.request_body.DOCUMENT_BYTES_MAX",
    "document of CompleteMultipartUpload": "rs3gw.s3.objects.multipart.COMPLETE_BYTES_MAX",
    "policy": "rs3gw.s3.core.policies.policy_parser.POLICY_BYTES_MAX",
    "grants in an access control list": "rs3gw.s3.core.policies.acl.GRANTS_MAX",
    "CORS rules": "rs3gw.s3.core.cors_rules.RULES_MAX",
    "lifecycle rules": "rs3gw.s3.core.rule_elements.RULES_MAX",
    "rules in one PutBucketReplication": "rs3gw.s3.core.rule_elements.RULES_MAX",
    "fields of a browser upload before its file": (
        "rs3gw.s3.objects.core.form_data.FIELDS_BYTES_MAX"
    ),
    "line of an aws-chunked body": "rs3gw.s3.core.chunked_bodies.LINE_BYTES_MAX",
    "trailers": "rs3gw.s3.core.chunked_bodies.TRAILERS_MAX",
    "age of a signature": "rs3gw.s3.core.signature_v4.SKEW_SECONDS_MAX",
    "lifetime of a presigned URL": "rs3gw.s3.core.signature_v4.EXPIRES_SECONDS_MAX",
    "body of a request, except uploads": "rs3gw.django_settings.DATA_UPLOAD_MAX_MEMORY_SIZE",
    "nesting depth of JSON": "rs3gw.common.rest.parsers.DEPTH_MAX",
    "rows in one page of a list": "rs3gw.common.rest.pagination.ROWS_MAX",
    "text of a configuration, in characters": "rs3gw.config.yaml_text.TEXT_CHARS_MAX",
    "API tokens of a person": "rs3gw.people.services.TOKENS_MAX",
    "nesting depth of a rule's filter": "replication.core.filters.DEPTH_MAX",
    "body of a request, except objects": "cluster.peer.auth.BODY_BYTES_MAX",
    "events of a batch": "replication.log.core.batch_encoding.EVENTS_MAX",
    "size of a batch, uncompressed": "replication.log.core.batch_encoding.DECODED_BYTES_MAX",
    "object that is read from a member in one frame": (
        "rs3gw.bodies.body_endpoints.MODEST_BYTES_MAX"
    ),
    "streams from a process to one node": "cluster.rpc.member_streams.STREAMS_MAX",
    "streams that a web process serves": "cluster.peer.stream_serving.STREAMS_MAX",
    "memory of a node for often-read objects of other nodes": (
        "rs3gw.bodies.hot_bodies.NODE_BYTES_MAX"
    ),
    "nodes in a gossip message": "cluster.core.membership.RECORDS_MAX",
    "join tokens": "cluster.core.token_states.TOKENS_MAX",
}


def documented_value(text):
    if share := re.match(r"1/(\d+) ", text):
        return int(share[1])
    if text.endswith((" s", " min", " days")):
        return typed_values.duration(text)
    return typed_values.size(text)


def actual_value(limit, setting):
    if setting:
        return getattr(settings, setting, None) or getattr(settings, f"{setting}_BYTES")
    owner, _, name = CONSTANTS[limit].rpartition(".")
    found = pkgutil.resolve_name(owner)
    return getattr(found() if isinstance(found, type) else found, name)


def test_documented_limits_match_the_code():
    rows = ROW.findall(PAGE.read_text(encoding="utf-8").partition("## Size of a region")[0])

    assert {limit for limit, _, setting in rows if not setting} == set(CONSTANTS)
    assert {limit: documented_value(text) for limit, text, _ in rows} == {
        limit: actual_value(limit, setting) for limit, _, setting in rows
    }

"""Requests as SDKs for other languages send them by default."""

import base64
import hashlib

import pytest

from rs3gw.s3.core.xml import NAMESPACE
from rs3gw.storage.core.checksums import checksum_of
from tests.integration.s3.signing import Chunks, Signed, send

BODY = b"written by an SDK"
MD5 = base64.b64encode(hashlib.md5(BODY).digest()).decode()
CRC32 = checksum_of("crc32", BODY)
SIGNED = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
SIGNED_TRAILER = f"{SIGNED}-TRAILER"
UNSIGNED_TRAILER = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
RETRIES = {"amz-sdk-invocation-id": "0-1", "amz-sdk-request": "attempt=1; max=3"}
CHECKED = {"x-amz-sdk-checksum-algorithm": "CRC32", "x-amz-checksum-crc32": CRC32}
# What a client adds to every request, and what it adds to those that carry the object's bytes.
CLIENTS = {
    "C++": (RETRIES | {"x-amz-api-version": "2006-03-01", "content-type": "application/xml"}, {}),
    "Java 1": ({"amz-sdk-retry": "0/0/500", "content-type": "application/octet-stream"}, {}),
    "Java 2": (RETRIES | {"x-amz-te": "append-md5"}, CHECKED),
    "C++ over HTTP": ({"connection": "Upgrade, close", "upgrade": "h2c"}, {}),
    "Go 1": ({"accept-encoding": "identity"}, {"content-md5": MD5}),
    # It names an algorithm but sends no checksum if it cannot read the body twice.
    "Go 2 with a stream": (RETRIES, {"x-amz-sdk-checksum-algorithm": "CRC32"}),
    "Go 2": (RETRIES | {"accept-encoding": "identity"}, CHECKED),
    ".NET": (RETRIES, {"content-type": "text/plain"}),
    "Ruby": (RETRIES | {"accept-encoding": "", "content-type": ""}, CHECKED),
    "PHP": ({"aws-sdk-invocation-id": "1", "aws-sdk-retry": "0/0", "x-amz-user-agent": "php"}, {}),
    "JavaScript": (RETRIES | {"x-amz-user-agent": "aws-sdk-js/3"}, CHECKED),
    "Rust": (RETRIES | {"x-amz-user-agent": "aws-sdk-rust/1"}, CHECKED),
    "Hadoop": (RETRIES | {"referer": "https://audit.example.org/hadoop/1/op_create/"}, {}),
    "Lambda": ({"x-amzn-trace-id": "Root=1-0-0"}, {}),
    "browser uploader": ({}, {"content-range": f"bytes 0-{len(BODY) - 1}/{len(BODY)}"}),
    # Java 1 sends back the headers of the answer when a program reuses an object's metadata.
    "reused metadata": (
        {},
        {
            "accept-ranges": "bytes",
            "etag": '"0"',
            "x-amz-expiration": 'rule-id="old"',
            "x-amz-mp-parts-count": "2",
            "x-amz-replication-status": "COMPLETED",
            "x-amz-tagging-count": "1",
            "x-amz-version-id": "null",
        },
    ),
}
# These name the operation in the query.
WITH_ID = frozenset({"Go 2", "JavaScript", "Rust"})


def send_signed(node, method, path, body=b"", *, query=(), headers=()):
    return send(node, Signed(path, method, dict(headers), dict(query)).sign(), body)


def stored(s3, bucket, key="k"):
    return s3.get_object(Bucket=bucket, Key=key)["Body"].read()


def completion(etag, more="", root="CompleteMultipartUpload"):
    part = f"<Part><ETag>{etag}</ETag><PartNumber>1</PartNumber>{more}</Part>"
    return f'<{root} xmlns="{NAMESPACE}">{part}</{root}>'.encode()


ETAG = hashlib.md5(BODY).hexdigest()


def upload(node, bucket, *, start=(), part=()):
    """Start an upload, send its only part, and return the query that names it."""
    started = send_signed(node, "POST", f"/{bucket}/k", query={"uploads": ""}, headers=start)
    assert started.status == 200, started.body
    query = {"uploadId": started.element("UploadId")}
    sent = send_signed(
        node, "PUT", f"/{bucket}/k", BODY, query=query | {"partNumber": "1"}, headers=part
    )
    assert sent.status == 200, sent.body
    return query


def complete(node, bucket, query, document=None, headers=()):
    document = document or completion(ETAG)
    return send_signed(node, "POST", f"/{bucket}/k", document, query=query, headers=headers)


@pytest.mark.parametrize("client", CLIENTS)
def test_typical_requests_of_each_sdk_are_served(node, s3, bucket, client):
    always, with_bytes = CLIENTS[client]

    def call(operation, method, key, body=b"", *, query=(), headers=()):
        query = dict(query) | ({"x-id": operation} if client in WITH_ID else {})
        headers = always | dict(headers)
        answer = send_signed(node, method, f"/{bucket}/{key}", body, query=query, headers=headers)
        assert answer.status in (200, 204), (operation, answer.body)
        return answer

    call("PutObject", "PUT", "a", BODY, headers=with_bytes)
    call("CopyObject", "PUT", "b", headers={"x-amz-copy-source": f"{bucket}/a"})
    started = call("CreateMultipartUpload", "POST", "c", query={"uploads": ""})
    named = {"uploadId": started.element("UploadId")}
    call("UploadPart", "PUT", "c", BODY, query=named | {"partNumber": "1"}, headers=with_bytes)
    call("CompleteMultipartUpload", "POST", "c", completion(ETAG), query=named)
    assert [call("GetObject", "GET", key).body for key in "abc"] == [BODY] * 3
    call("DeleteObject", "DELETE", "a")
    keys = b"<Delete><Quiet>true</Quiet><Object><Key>b</Key><VersionId/></Object></Delete>"
    checksum = {"x-amz-checksum-crc32": checksum_of("crc32", keys)}
    call("DeleteObjects", "POST", "", keys, query={"delete": ""}, headers=checksum)
    empty = {"list-type": "2", "delimiter": "", "prefix": "", "start-after": ""}
    assert call("ListObjectsV2", "GET", "", query=empty).element("Contents/Key") == "c"


def as_minio_go(body):
    """End the trailer with a line feed alone, and add an empty line."""
    return body.replace(f"{CRC32}\r\n".encode(), f"{CRC32}\n\r\n".encode())


@pytest.mark.parametrize(
    ("payload", "framing", "coding", "change"),
    [
        pytest.param(SIGNED, "length", {}, bytes, id="Java 1 and .NET, without Content-Encoding"),
        pytest.param(
            SIGNED_TRAILER, "length", {"content-encoding": "aws-chunked"}, bytes, id="Java 2"
        ),
        pytest.param(
            UNSIGNED_TRAILER, "chunked", {"content-encoding": "aws-chunked"}, bytes, id="C++"
        ),
        pytest.param(SIGNED_TRAILER, "length", {}, as_minio_go, id="minio-go over HTTP"),
        pytest.param(UNSIGNED_TRAILER, "length", {}, as_minio_go, id="minio-go over TLS"),
    ],
)
def test_chunked_upload_of_each_sdk_is_accepted(node, s3, bucket, payload, framing, coding, change):
    trailers = [] if payload == SIGNED else [("x-amz-checksum-crc32", CRC32)]
    headers = coding | ({"x-amz-trailer": "x-amz-checksum-crc32"} if trailers else {})
    headers["x-amz-decoded-content-length"] = str(len(BODY))
    request = Signed(f"/{bucket}/k", headers=headers, payload=payload).sign()
    body = Chunks(None if payload == UNSIGNED_TRAILER else request).body(BODY, 8, trailers)
    answer = send(node, request, change(body), framing=framing, awaits_continue=True)
    assert answer.status == 200, answer.body
    assert stored(s3, bucket) == BODY


@pytest.mark.parametrize(
    "lines",
    [
        pytest.param(["aws-chunked,gzip"], id="C++"),
        pytest.param(["gzip,aws-chunked"], id="JavaScript"),
        pytest.param(["gzip", "aws-chunked"], id="Go 2 and Rust, in two lines"),
    ],
)
def test_aws_chunked_is_stripped_from_stored_content_encoding(node, s3, bucket, lines):
    headers = {
        "content-encoding": ",".join(lines),
        "x-amz-decoded-content-length": str(len(BODY)),
        "x-amz-trailer": "x-amz-checksum-crc32",
    }
    request = Signed(f"/{bucket}/k", headers=headers, payload=UNSIGNED_TRAILER).sign()
    request.headers |= dict(zip(("content-encoding", "Content-Encoding"), lines, strict=False))
    body = Chunks().body(BODY, len(BODY), [("x-amz-checksum-crc32", CRC32)])
    assert send(node, request, body).status == 200
    assert s3.head_object(Bucket=bucket, Key="k")["ContentEncoding"] == "gzip"


def test_rust_sdk_uppercase_chunk_size_without_trailer_is_accepted(node, s3, bucket):
    headers = {"content-encoding": "aws-chunked", "x-amz-decoded-content-length": "10"}
    request = Signed(f"/{bucket}/k", headers=headers, payload=UNSIGNED_TRAILER).sign()
    assert send(node, request, b"A\r\n0123456789\r\n0\r\n\r\n").status == 200
    assert stored(s3, bucket) == b"0123456789"


def test_cpp_sdk_empty_body_with_two_final_chunks_is_accepted(node, s3, bucket):
    headers = {"x-amz-decoded-content-length": "0", "x-amz-trailer": "x-amz-checksum-crc32"}
    request = Signed(f"/{bucket}/k", headers=headers, payload=UNSIGNED_TRAILER).sign()
    body = b"0\r\n\r\n" + Chunks().body(b"", 1, [("x-amz-checksum-crc32", "AAAAAA==")])
    assert send(node, request, body, framing="chunked").status == 200
    assert stored(s3, bucket) == b""


@pytest.mark.parametrize(
    "document",
    [
        pytest.param(completion(ETAG, root="CompletedMultipartUpload"), id="early JavaScript 3"),
        pytest.param(
            completion(ETAG, "<LastModified>2026-01-01T00:00:00Z</LastModified><Size>17</Size>"),
            id="minio-java with listed parts",
        ),
        pytest.param(completion(ETAG, "<ChecksumCRC32/><ChecksumSHA1/>"), id="empty checksums"),
        pytest.param(completion(ETAG).replace(NAMESPACE.encode(), b""), id=".NET, no namespace"),
    ],
)
def test_completion_xml_of_each_sdk_is_accepted(node, s3, bucket, document):
    assert complete(node, bucket, upload(node, bucket), document).status == 200
    assert stored(s3, bucket) == BODY


@pytest.mark.parametrize(
    ("name", "declared", "code"),
    [
        ("crc32", CRC32, None),
        ("crc32", checksum_of("crc32", base64.b64decode(CRC32)), None),
        ("crc32", "AAAAAA==", "BadDigest"),
        ("sha256", checksum_of("sha256", BODY), None),
        ("sha512", checksum_of("sha512", BODY), "InvalidRequest"),
    ],
)
def test_completion_may_add_checksum_not_declared_at_initiation(node, bucket, name, declared, code):
    query = upload(node, bucket, part=CHECKED)
    answer = complete(node, bucket, query, headers={f"x-amz-checksum-{name}": declared})
    assert answer.code == code


@pytest.mark.parametrize(
    ("start", "part", "named"),
    [
        pytest.param({"x-amz-checksum-algorithm": "CRC32"}, {}, "", id="Go 1, only at the start"),
        pytest.param({}, CHECKED, CRC32, id="Go 2 and Java 2, only with the parts"),
        pytest.param({"x-amz-checksum-algorithm": "CRC32"}, CHECKED, CRC32, id="JavaScript"),
    ],
)
def test_checksums_are_accepted_in_any_multipart_step(node, s3, bucket, start, part, named):
    query = upload(node, bucket, start=start, part=part)
    document = completion(ETAG, named and f"<ChecksumCRC32>{named}</ChecksumCRC32>")
    assert complete(node, bucket, query, document).status == 200
    assert stored(s3, bucket) == BODY


def test_java_sdk_completion_with_checksum_type_and_size_is_accepted(node, bucket):
    kind = {"x-amz-checksum-type": "FULL_OBJECT"}
    query = upload(node, bucket, start=kind | {"x-amz-checksum-algorithm": "CRC32"}, part=CHECKED)
    whole = kind | {"x-amz-checksum-crc32": CRC32, "x-amz-mp-object-size": str(len(BODY))}
    assert complete(node, bucket, query, headers=whole).element("ChecksumCRC32") == CRC32


def test_multipart_copy_accepts_source_headers_sent_by_java_and_mc(node, s3, bucket):
    s3.put_object(Bucket=bucket, Key="a", Body=BODY, ContentType="text/csv", Metadata={"by": "ann"})
    read = {"content-type": "text/csv", "x-amz-meta-by": "ann"}
    started = send_signed(node, "POST", f"/{bucket}/k", query={"uploads": ""}, headers=read)
    query = {"uploadId": started.element("UploadId")}
    source = {
        "x-amz-copy-source": f"{bucket}/a",
        "x-amz-copy-source-if-match": ETAG,
        "x-amz-copy-source-range": f"bytes=0-{len(BODY) - 1}",
    }
    copied = send_signed(
        node, "PUT", f"/{bucket}/k", query=query | {"partNumber": "1"}, headers=source
    )
    assert complete(node, bucket, query, completion(copied.element("ETag"))).status == 200
    copy = s3.get_object(Bucket=bucket, Key="k")
    assert (copy["ContentType"], copy["Metadata"]) == ("text/csv", {"by": "ann"})
    assert copy["Body"].read() == BODY


def test_multipart_initiation_precondition_is_enforced_at_completion(node, s3, bucket):
    condition = {"if-none-match": "*"}
    first, second = (upload(node, bucket, start=condition) for _ in range(2))
    assert complete(node, bucket, first).status == 200
    assert complete(node, bucket, second).code == "PreconditionFailed"
    third = send_signed(node, "POST", f"/{bucket}/k", query={"uploads": ""}, headers=condition)
    assert third.code == "PreconditionFailed"


def test_condition_repeated_in_every_multipart_step_is_accepted(node, s3, bucket):
    condition = {"if-match": s3.put_object(Bucket=bucket, Key="k", Body=b"old")["ETag"]}
    first, second = (upload(node, bucket, start=condition, part=condition) for _ in range(2))
    assert complete(node, bucket, first, headers=condition).status == 200
    assert complete(node, bucket, second, headers=condition).code == "PreconditionFailed"
    assert (
        send_signed(node, "DELETE", f"/{bucket}/k", query=second, headers=condition).status == 204
    )
    assert stored(s3, bucket) == BODY


def test_upload_part_accepts_content_range_header(node, s3, bucket):
    query = upload(node, bucket, part={"content-range": "bytes 17-33/51"})
    assert complete(node, bucket, query).status == 200


def test_copy_ignores_checksum_type_header(node, s3, bucket):
    s3.put_object(Bucket=bucket, Key="a", Body=BODY)
    headers = {"x-amz-copy-source": f"{bucket}/a", "x-amz-checksum-type": "FULL_OBJECT"}
    assert send_signed(node, "PUT", f"/{bucket}/k", headers=headers).status == 200
    assert stored(s3, bucket) == BODY


@pytest.mark.parametrize("name", ["crc32", "crc32c", "crc64nvme", "sha1", "sha256"])
def test_javascript_sdk_url_presigned_without_body_accepts_any_body(node, s3, bucket, name):
    def put(signed_for):
        query = {
            "x-amz-sdk-checksum-algorithm": name.upper(),
            f"x-amz-checksum-{name}": checksum_of(name, signed_for),
            "x-id": "PutObject",
        }
        return send(node, Signed(f"/{bucket}/k", query=query, expires="60").sign(), BODY)

    assert put(b"another body").code == "BadDigest"
    assert put(b"").status == 200
    head = s3.head_object(Bucket=bucket, Key="k", ChecksumMode="ENABLED")
    assert head[f"Checksum{name.upper()}"] == checksum_of(name, BODY)


def test_presigned_put_accepts_custom_query_parameters(node, s3, bucket):
    query = {"response-content-type": "application/json", "uploader": "ann"}
    assert send(node, Signed(f"/{bucket}/k", query=query, expires="60").sign(), BODY).status == 200
    assert stored(s3, bucket) == BODY


@pytest.mark.parametrize(
    ("more", "status"),
    [
        ("<MFADelete>Disabled</MFADelete><ExcludeFolders>false</ExcludeFolders>", 200),
        ("<MFADelete>Enabled</MFADelete>", 501),
        ("<ExcludeFolders>true</ExcludeFolders>", 501),
        ("<ExcludedPrefixes><Prefix>tmp/</Prefix></ExcludedPrefixes>", 501),
    ],
)
def test_versioning_options_of_minio_clients_are_accepted_when_off(node, bucket, more, status):
    document = f"<VersioningConfiguration><Status>Enabled</Status>{more}</VersioningConfiguration>"
    answer = send_signed(node, "PUT", f"/{bucket}", document.encode(), query={"versioning": ""})
    assert answer.status == status

"""Read responses: ranges, conditional requests and timestamps."""

import socket

import pytest
from botocore.exceptions import ClientError

from tests.integration.s3.signing import Signed, send

BODY = bytes(range(256)) * 100


@pytest.fixture
def etag(s3, bucket):
    return s3.put_object(Bucket=bucket, Key="k", Body=BODY, CacheControl="max-age=5")["ETag"]


def signed_read(node, bucket, *, method="GET", key="k", query=None, **headers):
    """Send a signed GET or HEAD; return its status, headers by lower-case name, and body."""
    sent = {name.replace("_", "-"): value for name, value in headers.items()}
    request = Signed(f"/{bucket}/{key}", method=method, headers=sent, query=query or {}).sign()
    answer = send(node, request, framing="")
    lines = [line.partition(": ") for line in answer.headers.split("\r\n")[1:]]
    return answer.status, {name.lower(): value for name, _, value in lines}, answer.body


def test_if_range_resumes_only_unchanged_object(node, s3, bucket, etag):
    status, headers, rest = signed_read(node, bucket, range="bytes=5-", if_range=etag)
    assert (status, rest) == (206, BODY[5:])
    date = headers["last-modified"]
    assert signed_read(node, bucket, range="bytes=5-", if_range=date)[0] == 206
    s3.put_object(Bucket=bucket, Key="k", Body=b"another object")
    status, headers, body = signed_read(node, bucket, range="bytes=5-", if_range=etag)
    assert (status, body) == (200, b"another object")
    assert "content-range" not in headers
    # The range may lie behind the end of what is there now.
    assert signed_read(node, bucket, range="bytes=20000-", if_range=etag)[0] == 200
    old = "Mon Jan 12 03:04:05 2015"
    assert signed_read(node, bucket, range="bytes=5-", if_range=old)[0] == 200
    assert signed_read(node, bucket, method="HEAD", range="bytes=5-", if_range=old)[0] == 200


def test_head_of_bucket_or_missing_key_omits_content_length(node, bucket):
    for name, status in ((bucket, 200), (f"{bucket}/none", 404), ("no-such-bucket", 404)):
        answer = send(node, Signed(f"/{name}", "HEAD").sign(), framing="")
        assert (answer.status, answer.body) == (status, b"")
        assert "content-length" not in answer.headers.lower()
        assert "x-amz-request-id" in answer.headers


def test_http_1_0_client_is_served(node, bucket, etag):
    for method, body in (("GET", BODY), ("HEAD", b"")):
        request = Signed(f"/{bucket}/k", method).sign().head().replace(b"HTTP/1.1", b"HTTP/1.0")
        with socket.create_connection(("127.0.0.1", node.port), timeout=20) as sock:
            sock.sendall(request)
            with sock.makefile("rb") as answer:
                head, _, rest = answer.read().partition(b"\r\n\r\n")
        assert rest == body
        assert b"Connection: close" in head
        assert b"Content-Length: %d" % len(BODY) in head


def test_unsupported_method_returns_405_with_allow_header(node):
    answer = send(node, Signed("/", "POST").sign())
    assert answer.status == 405
    assert "Allow: GET" in answer.headers


def test_multiple_ranges_return_whole_object(node, bucket, etag):
    status, headers, body = signed_read(node, bucket, range="bytes=0-1,5-6")
    assert (status, body, headers["accept-ranges"]) == (200, BODY, "bytes")


def test_range_past_end_returns_416_with_object_size(node, bucket, etag):
    for method in ("GET", "HEAD"):
        status, headers, body = signed_read(node, bucket, method=method, range="bytes=30000-")
        assert (status, headers["content-range"]) == (416, f"bytes */{len(BODY)}")
        assert (b"InvalidRange" in body) == (method == "GET")


def test_head_with_range_returns_206_and_content_range(node, bucket, etag):
    status, headers, body = signed_read(node, bucket, method="HEAD", range="bytes=-10")
    assert (status, headers["content-length"], body) == (206, "10", b"")
    assert headers["content-range"] == f"bytes {len(BODY) - 10}-{len(BODY) - 1}/{len(BODY)}"


def test_empty_object_refuses_offset_range_but_serves_suffix_range(node, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"")
    assert signed_read(node, bucket, range="bytes=0-")[:2][0] == 416
    status, headers, body = signed_read(node, bucket, range="bytes=-5")
    assert (status, headers["content-length"], body) == (200, "0", b"")
    assert signed_read(node, bucket, query={"partNumber": "1"})[0] == 200


@pytest.mark.parametrize(
    ("number", "status"), [("0", 400), ("x", 400), ("10001", 400), ("9" * 5000, 400), ("2", 416)]
)
def test_get_with_invalid_part_number_is_refused(node, bucket, etag, number, status):
    assert signed_read(node, bucket, query={"partNumber": number})[0] == status


def test_get_of_empty_part_returns_empty_body(node, s3, bucket):
    named = {"Bucket": bucket, "Key": "k"}
    upload = s3.create_multipart_upload(**named)["UploadId"]
    parts = []
    for number, body in enumerate((b"x" * 5 * 2**20, b""), start=1):
        part = s3.upload_part(**named, UploadId=upload, PartNumber=number, Body=body)
        parts.append({"PartNumber": number, "ETag": part["ETag"]})
    s3.complete_multipart_upload(**named, UploadId=upload, MultipartUpload={"Parts": parts})
    status, headers, body = signed_read(node, bucket, query={"partNumber": "2"})
    assert (status, headers["x-amz-mp-parts-count"], body) == (200, "2", b"")


def test_not_modified_response_includes_cache_headers(node, bucket, etag):
    _, whole, _ = signed_read(node, bucket)
    status, headers, body = signed_read(node, bucket, if_none_match=etag, range="bytes=90000-")
    assert (status, body) == (304, b"")
    for name in ("etag", "last-modified", "cache-control"):
        assert headers[name] == whole[name]
    assert {"date", "x-amz-request-id", "x-amz-id-2"} <= headers.keys()
    assert not {"content-type", "content-length", "content-range"} & headers.keys()


def test_precondition_failure_names_failed_condition(node, bucket, etag):
    status, _, body = signed_read(node, bucket, if_unmodified_since="Mon Jan 12 03:04:05 2015")
    assert status == 412
    assert b"<Condition>If-Unmodified-Since</Condition>" in body


@pytest.mark.parametrize(
    "name", ["if-modified-since", "if-unmodified-since", "if-range", "range", "if-none-match"]
)
@pytest.mark.parametrize("value", ["Fri, 02 Jan 99999999999999 03:04:05 GMT", '\xff,"', "="])
def test_malformed_range_and_conditional_headers_are_ignored(node, bucket, etag, name, value):
    assert signed_read(node, bucket, **{name: value})[0] == 200


def test_last_modified_is_consistent_across_operations(s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    named = {"Bucket": bucket, "Key": "k"}
    s3.put_object(**named, Body=b"x")
    written = s3.head_object(**named)["LastModified"]
    assert s3.list_objects_v2(Bucket=bucket)["Contents"][0]["LastModified"] == written
    assert s3.list_objects(Bucket=bucket)["Contents"][0]["LastModified"] == written
    assert s3.list_object_versions(Bucket=bucket)["Versions"][0]["LastModified"] == written
    attributes = s3.get_object_attributes(**named, ObjectAttributes=["ETag"])
    assert attributes["LastModified"] == written
    copied = s3.copy_object(Bucket=bucket, Key="copy", CopySource=named)["CopyObjectResult"]
    assert copied["LastModified"] == s3.head_object(Bucket=bucket, Key="copy")["LastModified"]
    with pytest.raises(ClientError) as unchanged:
        s3.get_object(**named, IfModifiedSince=written)
    assert unchanged.value.response["Error"]["Code"] == "304"


def test_timestamps_are_whole_seconds(s3, bucket):
    named = {"Bucket": bucket, "Key": "k"}
    upload = s3.create_multipart_upload(**named)["UploadId"]
    s3.upload_part(**named, UploadId=upload, PartNumber=1, Body=b"x")
    part = s3.list_parts(**named, UploadId=upload)["Parts"][0]
    started = s3.list_multipart_uploads(Bucket=bucket)["Uploads"][0]
    s3.abort_multipart_upload(**named, UploadId=upload)
    buckets = [one["CreationDate"] for one in s3.list_buckets()["Buckets"]]
    for date in (part["LastModified"], started["Initiated"], *buckets):
        assert date.microsecond == 0


LISTINGS = {
    "max-keys": [{}, {"list-type": "2"}, {"versions": ""}],
    "max-uploads": [{"uploads": ""}],
    "max-parts": [{"uploadId": ""}],
    "part-number-marker": [{"uploadId": ""}],
}


@pytest.mark.parametrize("name", LISTINGS)
def test_numeric_listing_parameters_are_validated(node, s3, bucket, name):
    s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    named = {"Bucket": bucket, "Key": "k"}
    upload = s3.create_multipart_upload(**named)["UploadId"]
    s3.upload_part(**named, UploadId=upload, PartNumber=1, Body=b"x")
    for query in LISTINGS[name]:
        query = {parameter: upload if parameter == "uploadId" else "" for parameter in query}
        query |= {"list-type": "2"} if "list-type" in query else {}
        key = "k" if "uploadId" in query else ""
        for wrong in ("-1", "x", "1.5", "²", "2147483648", "9" * 5000):
            status, _, body = signed_read(node, bucket, key=key, query=query | {name: wrong})
            assert (status, b"InvalidArgument" in body) == (400, True)
        for right in ("0", "1", "2147483647", ""):
            status, _, body = signed_read(node, bucket, key=key, query=query | {name: right})
            # An empty page that has more behind it would be asked for again and again.
            assert (status, b"<IsTruncated>false<" in body) == (200, True)
    s3.abort_multipart_upload(**named, UploadId=upload)


@pytest.mark.parametrize("number", ["0", "-1", "10001", "x", "9" * 5000])
def test_invalid_max_buckets_is_refused(node, bucket, number):
    answer = send(node, Signed("/", "GET", query={"max-buckets": number}).sign(), framing="")
    assert (answer.status, answer.code) == (400, "InvalidArgument")


def test_list_buckets_filters_by_region(s3, bucket):
    here = s3.list_buckets(BucketRegion="us-east-1")["Buckets"]
    assert bucket in [one["Name"] for one in here]
    assert not s3.list_buckets(BucketRegion="eu-west-1").get("Buckets")
    one = s3.list_buckets(BucketRegion="us-east-1", MaxBuckets=1)["Buckets"]
    assert one[0]["BucketRegion"] == "us-east-1"


def test_get_attributes_refuses_invalid_max_parts(node, bucket, etag):
    for wrong in ("-1", "x", "9" * 5000):
        headers = {"x-amz-object-attributes": "ObjectParts", "x-amz-max-parts": wrong}
        assert signed_read(node, bucket, query={"attributes": ""}, **headers)[0] == 400

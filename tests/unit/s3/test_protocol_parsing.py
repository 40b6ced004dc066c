"""Pure parts of the S3 protocol."""

import contextlib
import hashlib
import itertools
import time
from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rs3gw.s3.core import (
    chunked_bodies,
    conditional_requests,
    name_checks,
    operation_routing,
    ranges,
    signature_v4,
    xml,
)
from rs3gw.s3.core.errors import S3Error, error_xml
from rs3gw.storage.core import checksums

NOW = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)


@contextlib.contextmanager
def refused(code):
    with pytest.raises(S3Error) as caught:
        yield
    assert caught.value.code == code


@pytest.mark.parametrize(
    ("header", "size_bytes", "span"),
    [
        ("bytes=0-0", 10, (0, 1)),
        ("bytes=2-", 10, (2, 8)),
        ("bytes=-3", 10, (7, 3)),
        ("bytes=-30", 10, (0, 10)),
        ("bytes=5-100", 10, (5, 5)),
        ("bytes=5-4", 10, None),
        ("items=0-1", 10, None),
        ("bytes=0-1,3-4", 10, None),
        ("bytes=-", 10, None),
    ],
)
def test_range_header_is_parsed(header, size_bytes, span):
    assert ranges.parse_range(header, size_bytes) == span


@pytest.mark.parametrize("header", ["bytes=10-", "bytes=10-20", "bytes=-0"])
def test_range_past_end_is_refused(header):
    with refused("InvalidRange"):
        ranges.parse_range(header, 10)


def read(**headers):
    given_headers = {name.replace("_", "-"): value for name, value in headers.items()}
    return conditional_requests.check_read(given_headers, etag="abc", last_modified=NOW)


def test_read_preconditions_are_evaluated():
    assert read(if_match='"abc"')
    assert read(if_match="*")
    assert not read(if_none_match='"abc"')
    assert read(if_none_match='"other"')
    assert not read(if_modified_since="Fri, 02 Jan 2026 03:04:05 GMT")
    assert read(if_modified_since="Fri, 02 Jan 2026 03:04:04 GMT")
    assert read(if_modified_since="nonsense")
    with refused("PreconditionFailed"):
        read(if_match='"other"')
    with refused("PreconditionFailed"):
        read(if_unmodified_since="Fri, 02 Jan 2026 03:04:04 GMT")


def test_if_match_takes_precedence_over_if_unmodified_since():
    assert read(if_match='"abc"', if_unmodified_since="Thu, 01 Jan 2026 00:00:00 GMT")


def test_write_preconditions_are_evaluated():
    conditional_requests.check_write({"if-none-match": "*"}, current_etag=None)
    conditional_requests.check_write({"if-match": '"abc"'}, current_etag="abc")
    with refused("PreconditionFailed"):
        conditional_requests.check_write({"if-none-match": "*"}, current_etag="abc")
    with refused("PreconditionFailed"):
        conditional_requests.check_write({"if-match": '"x"'}, current_etag="abc")
    with refused("NoSuchKey"):
        conditional_requests.check_write({"if-match": '"x"'}, current_etag=None)


@pytest.mark.parametrize("name", ["abc", "a.b-c", "0ab", "a" * 63])
def test_valid_bucket_names_are_accepted(name):
    name_checks.check_bucket_name(name)


@pytest.mark.parametrize(
    "name", ["ab", "a" * 64, "Abc", "a_b", "-ab", "ab-", "a..b", "1.2.3.4", "admin", "api", "é" * 4]
)
def test_invalid_bucket_names_are_refused(name):
    with refused("InvalidBucketName"):
        name_checks.check_bucket_name(name)


def test_key_length_limit_counts_bytes():
    name_checks.check_key("é" * 512)
    with refused("KeyTooLongError"):
        name_checks.check_key("é" * 513)
    with refused("InvalidArgument"):
        name_checks.check_key("a\x00b")


@pytest.mark.parametrize(
    ("method", "bucket", "key", "query", "operation"),
    [
        ("GET", "", "", {}, "ListBuckets"),
        ("GET", "b", "", {"list-type": "2", "prefix": "x"}, "ListObjects"),
        ("PUT", "b", "k", {}, "PutObject"),
        ("PUT", "b", "k", {"partNumber": "1", "uploadId": "u"}, "UploadPart"),
        ("POST", "b", "k", {"uploads": ""}, "CreateMultipartUpload"),
        ("POST", "b", "", {"delete": ""}, "DeleteObjects"),
        ("GET", "b", "k", {"X-Amz-Signature": "s", "response-content-type": "t"}, "GetObject"),
    ],
)
def test_request_is_routed_to_operation(method, bucket, key, query, operation):
    assert (
        operation_routing.resolve_operation(
            method, operation_routing.Target(bucket, key), query, is_copy=False
        )
        == operation
    )


def test_put_with_copy_source_routes_to_copy_object():
    target = operation_routing.Target("b", "k")
    assert operation_routing.resolve_operation("PUT", target, {}, is_copy=True) == "CopyObject"


@pytest.mark.parametrize("sub_resource", ["torrent", "analytics", "inventory", "metrics", "select"])
def test_unsupported_subresource_returns_not_implemented(sub_resource):
    with refused("NotImplemented"):
        operation_routing.resolve_operation(
            "GET", operation_routing.Target("b"), {sub_resource: ""}, is_copy=False
        )


@pytest.mark.parametrize("method", ["GET", "HEAD", "PUT", "POST", "DELETE"])
@pytest.mark.parametrize("key", ["", "k"])
@pytest.mark.parametrize("sub_resource", ["annotation", "renameObject", "metadataTable", "newest"])
def test_unknown_subresource_does_not_fall_back_to_plain_operation(method, key, sub_resource):
    with refused("NotImplemented"):
        operation_routing.resolve_operation(
            method, operation_routing.Target("b", key), {sub_resource: ""}, is_copy=False
        )


@pytest.mark.parametrize("method", ["PUT", "POST", "DELETE"])
@pytest.mark.parametrize("key", ["", "k"])
@pytest.mark.parametrize("name", ["position", "annotationName", "uploadid", "VersionID"])
def test_write_with_a_parameter_of_another_operation_is_refused(method, key, name):
    with refused("NotImplemented"):
        operation_routing.resolve_operation(
            method, operation_routing.Target("b", key), {name: "6"}, is_copy=False
        )


@pytest.mark.parametrize(
    ("method", "query"),
    [
        ("DELETE", {"generation": "6"}),
        ("DELETE", {"x-id": "AbortMultipartUpload"}),
        ("PUT", {"x-id": "UploadPart"}),
        ("PUT", {"x-id": "CopyObject"}),
    ],
)
def test_write_with_ambiguous_query_is_refused(method, query):
    with refused("NotImplemented"):
        operation_routing.resolve_operation(
            method, operation_routing.Target("b", "k"), query, is_copy=False
        )


@pytest.mark.parametrize(
    ("method", "key", "query"),
    [
        ("PUT", "k", {"versionId": "v"}),
        ("DELETE", "", {"versionId": "v"}),
        ("POST", "k", {"uploads": "", "versionId": "v"}),
    ],
)
def test_version_id_is_refused_on_writes_that_do_not_support_it(method, key, query):
    with refused("InvalidArgument"):
        operation_routing.resolve_operation(
            method, operation_routing.Target("b", key), query, is_copy=False
        )


def test_unknown_x_id_operation_is_refused():
    with refused("NotImplemented"):
        query = {"x-id": "ListDirectoryBuckets"}
        operation_routing.resolve_operation("GET", operation_routing.Target(), query, is_copy=False)


@pytest.mark.parametrize(
    ("method", "query", "is_signed"),
    [
        ("PUT", {"X-Amz-Signature": "s", "x-id": "PutObject", "x-amz-acl": "private"}, True),
        ("PUT", {"AWSAccessKeyId": "a", "Expires": "1", "Signature": "s"}, True),
        ("PUT", {"x-my-trace": ""}, True),
        ("PUT", {"response-content-type": "text/plain", "user": "ann", "session": "1"}, True),
        ("DELETE", {"versionId": "v"}, True),
        ("DELETE", {"response-content-type": "text/plain", "_": "1"}, True),
        ("GET", {"session": "1"}, False),
        ("GET", {"": "", "response-expires": "", "versionId": "v", "_": "1", "12": ""}, True),
        ("GET", {"utm_source": "mail", "fbclid": "x"}, True),
        # Refused later, for its signature.
        ("GET", {"x-id": "PutObject", "X-Amz-Signature": "s"}, True),
        ("PUT", {"x-id": "GetObject", "X-Amz-Signature": "s"}, True),
        # As pages write it behind the address of a font.
        ("GET", {"lwzqpk": ""}, False),
    ],
)
def test_harmless_parameters_are_ignored(method, query, is_signed):
    plain = {"PUT": "PutObject", "GET": "GetObject", "DELETE": "DeleteObject"}[method]
    target = operation_routing.Target("b", "k")
    found = operation_routing.resolve_operation(
        method, target, query, is_copy=False, is_signed=is_signed
    )
    assert found == plain


@pytest.mark.parametrize(
    ("path", "host", "target"),
    [
        ("/b/a%2Fb//..//c+d%25", "h:9000", operation_routing.Target("b", "a/b//..//c+d%")),
        ("/k/x", "photos.s3.example.com:9000", operation_routing.Target("photos", "k/x")),
        ("/b", "s3.example.com", operation_routing.Target("b", "")),
    ],
)
def test_bucket_and_key_are_parsed_from_host_and_path(path, host, target):
    assert operation_routing.parse_target(path, host, "s3.example.com") == target


def test_path_that_is_not_utf8_is_refused():
    with refused("InvalidArgument"):
        operation_routing.parse_target("/b/%FF", "h", "")


# --- XML -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"<Delete>",
        b"<Delete><Object/></Delete>",
        b"<Other/>",
        b'<!DOCTYPE x [<!ENTITY a "b">]><Delete><Object><Key>&a;</Key></Object></Delete>',
        b"<Delete>" + b"<Object><Key>k</Key></Object>" * 1001 + b"</Delete>",
    ],
)
def test_malformed_delete_xml_is_refused(body):
    with refused("MalformedXML"):
        xml.parse_delete(body)


@given(st.binary(max_size=300))
def test_arbitrary_input_never_crashes_xml_parser(body):
    try:
        xml.parse_complete(body)
    except S3Error as error:
        assert error.code == "MalformedXML"


@given(st.text(max_size=40))
def test_printable_keys_round_trip_through_response_xml(key):
    answer = xml.document("R", xml.tag("Key", key))
    kept = xml.parse(answer).findtext("Key")
    if key.isprintable():
        assert kept == key


def test_duplicate_empty_or_excess_tags_are_refused():
    with refused("InvalidTag"):
        xml.check_tags([("a", "1"), ("a", "2")], tags_max=10)
    with refused("InvalidTag"):
        xml.check_tags([("", "1")], tags_max=10)
    with refused("InvalidTag"):
        xml.check_tags([(str(n), "") for n in range(11)], tags_max=10)


def test_error_xml_escapes_its_values():
    error = S3Error("AccessDenied", "<b>", details={"Region": "<r>"})
    body = error_xml(error, resource="/a&b", request_id="1", host_id="2")
    assert b"<Region>&lt;r&gt;</Region>" in body
    assert b"&lt;b&gt;" in body
    assert b"/a&amp;b" in body


# --- aws-chunked ---------------------------------------------------------------------------


def reader(data, step):
    position = 0

    def read_some(_):
        nonlocal position
        piece = data[position : position + step]
        position += step
        return piece

    return read_some


def unsigned(payload, size, trailers=b""):
    pieces = [payload[i : i + size] for i in range(0, len(payload), size)]
    chunks = b"".join(b"%x\r\n%b\r\n" % (len(p), p) for p in pieces)
    return chunks + b"0\r\n" + trailers + b"\r\n"


@given(st.binary(max_size=400), st.integers(1, 50), st.integers(1, 60))
def test_payload_is_independent_of_chunk_and_read_sizes(payload, size, step):
    data = unsigned(payload, size, b"x-amz-checksum-crc32:AAAA\r\n")
    body = chunked_bodies.ChunkedBody(reader(data, step), decoded_bytes=len(payload), signer=None)
    assert b"".join(body) == payload
    assert body.trailers == {"x-amz-checksum-crc32": "AAAA"}


@given(st.binary(min_size=1, max_size=200), st.data())
def test_truncated_or_overlong_body_is_refused(payload, data):
    whole = unsigned(payload, 16)
    cut = whole[: data.draw(st.integers(0, len(whole) - 6))]
    with refused("IncompleteBody"):
        list(chunked_bodies.ChunkedBody(reader(cut, 7), decoded_bytes=len(payload), signer=None))
    with refused("IncompleteBody"):
        list(
            chunked_bodies.ChunkedBody(
                reader(whole, 7), decoded_bytes=len(payload) - 1, signer=None
            )
        )


@pytest.mark.parametrize(
    "line", [b"x-a:1\r\n", b"x-amz-trailer-signature:x\r\n", b"x-\xff:\xff\r\n"]
)
def test_trailer_count_is_limited_regardless_of_names(line):
    body = chunked_bodies.ChunkedBody(
        reader(b"0\r\n" + line * 17, 64), decoded_bytes=0, signer=None
    )
    with refused("MalformedTrailerError"):
        list(body)


def test_chunk_may_be_larger_than_4_gib():
    # Some clients send an object as one chunk. No byte is copied here, and none is hashed.
    piece = bytes(2**24)
    size_bytes = 2**32 + 2**24
    arriving = itertools.chain(
        [b"%x\r\n" % size_bytes], [piece] * (size_bytes // 2**24), [b"\r\n0\r\n\r\n"], [b""]
    )
    body = chunked_bodies.ChunkedBody(
        lambda _: next(arriving), decoded_bytes=size_bytes, signer=None
    )
    assert sum(map(len, body)) == size_bytes


@pytest.mark.parametrize("head", [b"f" * 16, b"f" * 17, b"-1", b"0x5", b""])
def test_invalid_chunk_size_is_refused(head):
    data = head + b"\r\nhello\r\n0\r\n\r\n"
    with pytest.raises(S3Error):
        list(chunked_bodies.ChunkedBody(reader(data, 100), decoded_bytes=5, signer=None))


def test_tiny_chunks_do_not_cause_quadratic_copying():
    data = unsigned(b"x" * 200_000, 1)
    begun = time.process_time()
    assert len(
        list(chunked_bodies.ChunkedBody(reader(data, 1 << 18), decoded_bytes=200_000, signer=None))
    )
    few = time.process_time() - begun
    begun = time.process_time()
    assert len(
        list(chunked_bodies.ChunkedBody(reader(data, 1 << 10), decoded_bytes=200_000, signer=None))
    )
    assert few < 3 * (time.process_time() - begun)


def signed_body(payload, key, scope, seed):
    date = "20260101T000000Z"
    previous, data = seed, b""
    for piece in (payload, b""):
        digest = hashlib.sha256(piece).hexdigest()
        lines = [
            "AWS4-HMAC-SHA256-PAYLOAD",
            date,
            scope,
            previous,
            signature_v4.EMPTY_SHA256,
            digest,
        ]
        previous = signature_v4.sign(key, "\n".join(lines))
        data += b"%x;chunk-signature=%b\r\n%b\r\n" % (len(piece), previous.encode(), piece)
    return data, chunked_bodies.ChunkSigner(key, date, scope, seed)


def test_signed_chunks_are_verified():
    key, scope = signature_v4.signing_key("secret", "20260101/r/s3/aws4_request"), "scope"
    data, signer = signed_body(b"hello world", key, scope, "seed")
    body = chunked_bodies.ChunkedBody(reader(data, 9), decoded_bytes=11, signer=signer)
    assert b"".join(body) == b"hello world"


def test_tampered_chunk_is_refused():
    key, scope = signature_v4.signing_key("secret", "20260101/r/s3/aws4_request"), "scope"
    data, signer = signed_body(b"hello world", key, scope, "seed")
    changed = data.replace(b"hello", b"hullo")
    with refused("SignatureDoesNotMatch"):
        list(chunked_bodies.ChunkedBody(reader(changed, 9), decoded_bytes=11, signer=signer))


# --- signatures ----------------------------------------------------------------------------


def claim(**changes):
    fields = {
        "access_key_id": "AK",
        "scope": "20260102/us-east-1/s3/aws4_request",
        "signed_headers": ("host",),
        "signature": "0" * 64,
        "amz_date": "20260102T030405Z",
    }
    return signature_v4.SignatureParams(**(fields | changes))


def test_clock_skew_is_limited_to_fifteen_minutes():
    signature_v4.check_time(claim(), NOW.timestamp() + 899)
    with refused("RequestTimeTooSkewed"):
        signature_v4.check_time(claim(), NOW.timestamp() + 901)
    with refused("RequestTimeTooSkewed"):
        signature_v4.check_time(claim(), NOW.timestamp() - 901)


def test_presigned_url_is_valid_until_it_expires():
    signature_v4.check_time(claim(expires_seconds=60), NOW.timestamp() + 59)
    with refused("AccessDenied"):
        signature_v4.check_time(claim(expires_seconds=60), NOW.timestamp() + 61)


@pytest.mark.parametrize(
    "header",
    [
        "",
        "AWS AK:signature",
        "AWS4-HMAC-SHA256 Credential=AK/20260102/us-east-1/s3/aws4_request",
        "AWS4-HMAC-SHA256 Credential=AK/x, SignedHeaders=host, Signature=" + "0" * 64,
        "AWS4-HMAC-SHA256 Credential=AK/d/r/s3/aws4_request, SignedHeaders=date, Signature="
        + "0" * 64,
    ],
)
def test_malformed_authorization_header_is_refused(header):
    with refused("AuthorizationHeaderMalformed"):
        signature_v4.parse_header_signature(
            {"authorization": header, "x-amz-date": "20260102T030405Z"}
        )


# --- checksums -----------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("algorithm", "value"),
    [
        ("crc32", "y/Q5Jg=="),
        ("crc32c", "4waSgw=="),
        ("crc64nvme", "rosUhgp5mIg="),
        ("sha1", "98O8HYCOBHMq32eZZczDTKeuNEE="),
        ("sha256", "FeKw08M4keuw8e9gnsQZQgwg4yDOlMZfvIwzEkSOsiU="),
        ("md5", "JfnnlDI7RTiF9RgfG2JNCw=="),
        ("xxhash3", "ctyxi2ehff8="),
        ("xxhash64", "jLhB20DmroM="),
        ("xxhash128", "MxGUd+3l3NXpcWQnaB1YYA=="),
    ],
)
def test_checksums_match_reference_values(algorithm, value):
    hasher = checksums.Digests([algorithm])
    hasher.update(b"1234")
    hasher.update(b"56789")
    assert hasher.finish()[3] == {algorithm: value}
    assert checksums.is_well_formed(algorithm, value)
    assert not checksums.is_well_formed(algorithm, "AA==")

"""Which signatures a node accepts, and its errors for the others."""

from datetime import UTC, datetime, timedelta
from email.utils import format_datetime

import boto3
import pytest
import requests
from botocore.config import Config

from tests.integration.s3.node_process import ACCESS_KEY, SECRET_KEY
from tests.integration.s3.signing import Signed, send, sha256

BODY = b"x" * 100


def put(node, bucket, body=BODY, **options):
    return send(node, Signed(f"/{bucket}/k", **options).sign(), body)


def nothing_is_stored(s3, bucket):
    return "Contents" not in s3.list_objects_v2(Bucket=bucket)


def test_header_and_query_signatures_are_accepted(node, s3, bucket):
    assert put(node, bucket).status == 200
    assert put(node, bucket, payload=sha256(BODY)).status == 200
    assert put(node, bucket, expires="60").status == 200
    as_parameter = {"X-Amz-Content-Sha256": sha256(BODY)}
    assert put(node, bucket, expires="60", payload=sha256(BODY), query=as_parameter).status == 200
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == BODY


def test_url_presigned_for_payload_hash_refuses_other_body(node, s3, bucket):
    wanted = sha256(BODY)
    link = {"expires": "60", "payload": wanted, "query": {"X-Amz-Content-Sha256": wanted}}
    request = Signed(f"/{bucket}/k", **link).sign()
    request.headers["x-amz-content-sha256"] = "UNSIGNED-PAYLOAD"
    assert send(node, request, b"y" * 100).code == "XAmzContentSHA256Mismatch"
    assert nothing_is_stored(s3, bucket)


def test_metadata_name_may_contain_underscore(s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"", Metadata={"a_b": "1", "a-b": "2"})
    assert s3.head_object(Bucket=bucket, Key="k")["Metadata"] == {"a_b": "1", "a-b": "2"}


@pytest.mark.parametrize("is_basic", [True, False])
def test_date_header_can_replace_x_amz_date(node, bucket, is_basic):
    now = datetime.now(UTC)
    date = now.strftime("%Y%m%dT%H%M%SZ")
    headers = {"date": date if is_basic else format_datetime(now, usegmt=True)}
    request = Signed(f"/{bucket}/k", date=date, headers=headers, unsigned_headers=("x-amz-date",))
    request.sign()
    del request.headers["x-amz-date"]
    assert send(node, request, BODY).status == 200


@pytest.mark.parametrize("body", [b"", b"y" * 100])
def test_payload_hash_mismatch_is_refused(node, s3, bucket, body):
    answer = put(node, bucket, body, payload=sha256(BODY))
    assert (answer.status, answer.code) == (400, "XAmzContentSHA256Mismatch")
    as_parameter = {"X-Amz-Content-Sha256": sha256(BODY)}
    answer = put(node, bucket, body, expires="60", payload=sha256(BODY), query=as_parameter)
    assert (answer.status, answer.code) == (400, "XAmzContentSHA256Mismatch")
    assert nothing_is_stored(s3, bucket)


@pytest.mark.parametrize(
    ("options", "status", "code"),
    [
        ({"payload": "sha256"}, 400, "InvalidArgument"),
        ({"payload": "STREAMING-OTHER"}, 400, "InvalidArgument"),
        ({"payload": "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD"}, 501, "NotImplemented"),
        ({"access_key": ""}, 403, "InvalidAccessKeyId"),
        ({"access_key": "NOBODY"}, 403, "InvalidAccessKeyId"),
        ({"access_key": "é"}, 403, "InvalidAccessKeyId"),
        ({"secret": "guessed"}, 403, "SignatureDoesNotMatch"),
        ({"region": "mars"}, 400, "AuthorizationHeaderMalformed"),
        ({"region": "m m"}, 400, "AuthorizationHeaderMalformed"),
        ({"service": "ec2"}, 400, "AuthorizationHeaderMalformed"),
        ({"date": "20200101T000000Z"}, 403, "RequestTimeTooSkewed"),
        ({"date": "yesterday"}, 403, "AccessDenied"),
        ({"absent_headers": ("x-amz-acl",)}, 403, "SignatureDoesNotMatch"),
        ({"headers": {"x-amz-acl": "private"}, "unsigned_headers": ("x-amz-acl",)}, 403, "Access"),
        ({"unsigned_headers": ("host",)}, 400, "AuthorizationHeaderMalformed"),
        ({"expires": "0"}, 403, "AccessDenied"),
        ({"expires": "604801"}, 403, "AuthorizationQueryParametersError"),
        ({"expires": "-1"}, 403, "AuthorizationQueryParametersError"),
        ({"expires": "²"}, 400, "AuthorizationQueryParametersError"),
        ({"expires": "9" * 5000}, 400, "AuthorizationQueryParametersError"),
        ({"expires": "60", "date": "20200101T000000Z"}, 403, "AccessDenied"),
        ({"expires": "60", "date": "today"}, 400, "AuthorizationQueryParametersError"),
        ({"expires": "60", "region": "mars"}, 400, "AuthorizationQueryParametersError"),
        ({"expires": "60", "region": "m\x01"}, 400, "AuthorizationQueryParametersError"),
        ({"expires": "60", "secret": "guessed"}, 403, "SignatureDoesNotMatch"),
        ({"expires": "60", "access_key": "\udcff"}, 403, "InvalidAccessKeyId"),
        ({"expires": "60", "access_key": "\x00"}, 403, "InvalidAccessKeyId"),
    ],
)
def test_invalid_signature_returns_specific_error_code(node, s3, bucket, options, status, code):
    answer = put(node, bucket, **options)
    assert answer.status == status
    assert answer.code.startswith(code)
    assert nothing_is_stored(s3, bucket)


def test_wrong_region_error_names_expected_region(node, bucket):
    answer = put(node, bucket, region="mars")
    assert answer.element("Region") == "us-east-1"
    assert "the region 'mars' is wrong; expecting 'us-east-1'" in answer.element("Message")


@pytest.mark.parametrize("region", ["mars", ""])
def test_head_error_includes_bucket_region_header(node, bucket, region):
    answer = send(node, Signed(f"/{bucket}", method="HEAD", region=region).sign())
    assert answer.status == 400
    assert "x-amz-bucket-region: us-east-1" in answer.headers
    unsigned = requests.head(f"{node.url}/{bucket}", timeout=10)
    assert unsigned.status_code == 403
    assert unsigned.headers["x-amz-bucket-region"] == "us-east-1"


@pytest.mark.parametrize("region", ["eu-central-1", "auto"])
def test_client_with_wrong_region_retries_with_correct_one(node, s3, bucket, region):
    s3.put_object(Bucket=bucket, Key="k", Body=BODY)
    for call in ("head_object", "get_object", "put_object", "head_bucket"):
        stranger = boto3.client(
            "s3",
            endpoint_url=node.url,
            aws_access_key_id=ACCESS_KEY,
            aws_secret_access_key=SECRET_KEY,
            region_name=region,
            config=Config(s3={"addressing_style": "path"}, retries={"total_max_attempts": 1}),
        )
        named = {} if call == "head_bucket" else {"Key": "k"}
        answer = getattr(stranger, call)(Bucket=bucket, **named)
        assert answer["ResponseMetadata"]["HTTPStatusCode"] == 200


def test_error_lists_unsigned_headers(node, bucket):
    request = Signed(f"/{bucket}/k").sign()
    request.headers["x-amz-meta-later"] = "1"
    answer = send(node, request, BODY)
    assert answer.code == "AccessDenied"
    assert answer.element("HeadersNotSigned") == "x-amz-meta-later"


@pytest.mark.parametrize("change", ["path", "method", "query", "header", "host", "signature"])
@pytest.mark.parametrize("expires", [None, "60"])
def test_tampered_request_is_refused(node, s3, bucket, change, expires):
    request = Signed(f"/{bucket}/k", headers={"x-amz-meta-a": "1"}, expires=expires).sign()
    if change == "path":
        request.path += "x"
    elif change == "method":
        request.method = "POST"
        request.query["uploads"] = ""
    elif change == "query":
        request.query["x-id"] = "PutObject"
    elif change == "header":
        request.headers["x-amz-meta-a"] = "2"
    elif change == "host":
        request.headers["host"] = "localhost"
    elif expires:
        request.query["X-Amz-Signature"] = "0" * 64
    else:
        request.headers["authorization"] = request.headers["authorization"][:-1] + "g"
    answer = send(node, request, BODY)
    assert answer.code in ("SignatureDoesNotMatch", "AuthorizationHeaderMalformed")
    assert nothing_is_stored(s3, bucket)


def test_signature_error_shows_canonical_request_but_no_secrets(node, bucket):
    key = "x-amz-server-side-encryption-customer-key"
    answer = put(node, bucket, secret="guessed")
    assert answer.element("AWSAccessKeyId") == ACCESS_KEY
    assert answer.element("StringToSign").startswith("AWS4-HMAC-SHA256\n")
    assert answer.element("CanonicalRequest").startswith(f"PUT\n/{bucket}/k\n")
    assert SECRET_KEY.encode() not in answer.body
    answer = put(node, bucket, secret="guessed", headers={key: "the-clients-own"})
    assert answer.element("CanonicalRequest") is None
    assert b"the-clients-own" not in answer.body


@pytest.mark.parametrize("value", ["Basic dTpw", "Bearer token", "AWS5 x", "AWS4"])
def test_unknown_authorization_scheme_is_refused(node, bucket, value):
    headers = {"host": "h", "authorization": value}
    answer = send(node, Signed(f"/{bucket}/k", headers=headers), BODY)
    assert (answer.status, answer.code) == (400, "InvalidArgument")


def test_sigv4a_returns_not_implemented(node, bucket):
    request = Signed(f"/{bucket}/k").sign()
    request.headers["authorization"] = "AWS4-ECDSA-P256-SHA256 Credential=x"
    answer = send(node, request, BODY)
    assert (answer.status, answer.code) == (501, "NotImplemented")


def test_request_with_header_and_query_signature_is_refused(node, bucket):
    request = Signed(f"/{bucket}/k", expires="60").sign()
    request.headers["authorization"] = Signed(f"/{bucket}/k").sign().headers["authorization"]
    assert send(node, request, BODY).code == "InvalidArgument"


def test_request_without_a_date_is_refused(node, bucket):
    request = Signed(f"/{bucket}/k").sign()
    del request.headers["x-amz-date"]
    answer = send(node, request, BODY)
    assert (answer.status, answer.code) == (403, "AccessDenied")
    assert "valid Date" in answer.element("Message")


def test_request_without_content_sha256_is_refused(node, bucket):
    request = Signed(f"/{bucket}/k").sign()
    del request.headers["x-amz-content-sha256"]
    assert send(node, request, BODY).code in ("InvalidRequest", "SignatureDoesNotMatch")


def test_anonymous_put_needs_public_acl_and_unsigned_chunks(node, s3, bucket):
    url = f"{node.url}/{bucket}/k"
    assert requests.put(url, data=BODY, timeout=10).status_code == 403
    s3.put_bucket_acl(Bucket=bucket, ACL="public-read-write")
    kind = {"x-amz-content-sha256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"}
    answer = requests.put(url, data=BODY, headers=kind, timeout=10)
    assert answer.status_code == 403 and "<Code>AccessDenied<" in answer.text
    assert requests.put(url, data=BODY, headers={"x-amz-content-sha256": "?"}, timeout=10).text
    assert nothing_is_stored(s3, bucket)
    assert requests.put(url, data=BODY, timeout=10).status_code == 200


def test_presigned_url_is_valid_only_until_expiry(node, bucket):
    past = datetime.now(UTC) - timedelta(seconds=90)
    date = past.strftime("%Y%m%dT%H%M%SZ")
    assert put(node, bucket, expires="600", date=date).status == 200
    assert put(node, bucket, expires="89", date=date).code == "AccessDenied"


@pytest.mark.parametrize("told", [{"X-Forwarded-Host": "s3.example.com"}, {}])
@pytest.mark.parametrize("expires", [None, "60"])
def test_host_mismatch_error_suggests_proxy_fix(node, bucket, told, expires):
    request = Signed(f"/{bucket}/k", headers={"host": "s3.example.com"}, expires=expires).sign()
    request.headers |= {"host": "127.0.0.1:9000", **told}
    answer = send(node, request, BODY)
    message = answer.element("Message")
    assert (answer.status, answer.code) == (403, "SignatureDoesNotMatch")
    assert "proxy_set_header Host $http_host;" in message
    assert ("for the host s3.example.com" in message) == bool(told)


def test_signed_length_of_zero_admits_no_chunked_body_through_a_proxy(node, bucket):
    request = Signed(f"/{bucket}/empty", headers={"content-length": "0"}).sign()
    del request.headers["content-length"]
    request.headers["x-forwarded-for"] = "127.0.0.9"
    assert send(node, request, b"x", framing="chunked").code == "SignatureDoesNotMatch"

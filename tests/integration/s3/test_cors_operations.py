"""A bucket's stored CORS configuration, and the responses that browsers get."""

import io
import uuid

import pytest
from django.http import HttpResponse

from rs3gw.common import clock
from rs3gw.s3 import cors
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.operations import OPERATIONS
from rs3gw.s3.request import S3Request
from rs3gw.storage import bucket_rows, clock_shards, rows

DOCUMENT = (
    b"<CORSConfiguration><CORSRule><AllowedOrigin>https://*.example</AllowedOrigin>"
    b"<AllowedMethod>GET</AllowedMethod><AllowedHeader>x-*</AllowedHeader>"
    b"<MaxAgeSeconds>60</MaxAgeSeconds></CORSRule></CORSConfiguration>"
)
ORIGIN = "https://a.example"


def send(method, *, bucket="photos", key="", query="", body=b"", **headers):
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    named["content-length"] = str(len(body))
    return S3Request(method, f"/{bucket}/{key}", query, named, {"wsgi.input": io.BytesIO(body)})


def run(method, body=b""):
    request = send(method, query="cors", body=body)
    return OPERATIONS[request.operation](request)


@pytest.fixture
def bucket(db):
    clock_shards.init_clock()
    stamp, _ = rows.allocate_stamp(0, clock.now_ms())
    return bucket_rows.insert_bucket(
        name="photos", incarnation=uuid.uuid4(), owner="root", region="us-east-1", stamp=stamp
    )


def code_of(call):
    with pytest.raises(S3Error) as caught:
        call()
    return caught.value.code


def test_cors_configuration_is_put_read_and_deleted(bucket):
    assert code_of(lambda: run("GET")) == "NoSuchCORSConfiguration"
    assert run("PUT", DOCUMENT).status_code == 200
    text = run("GET").content.decode()
    assert "<AllowedOrigin>https://*.example</AllowedOrigin>" in text
    assert "<MaxAgeSeconds>60</MaxAgeSeconds>" in text
    assert run("DELETE").status_code == 204
    assert run("DELETE").status_code == 204
    assert code_of(lambda: run("GET")) == "NoSuchCORSConfiguration"


def test_invalid_cors_configuration_keeps_previous_one(bucket):
    run("PUT", DOCUMENT)
    wrong = DOCUMENT.replace(b"GET", b"PATCH")
    assert code_of(lambda: run("PUT", wrong)) == "InvalidRequest"
    assert b"<AllowedMethod>GET</AllowedMethod>" in run("GET").content


def preflight(**headers):
    named = {"origin": ORIGIN, "access_control_request_method": "GET"} | headers
    return cors.preflight(send("OPTIONS", key="cat", **{k: v for k, v in named.items() if v}))


def test_allowed_preflight_returns_cors_headers(bucket):
    run("PUT", DOCUMENT)
    answer = preflight(access_control_request_headers="X-Amz-Date, x-other")
    assert answer.status_code == 200
    assert answer.content == b""
    assert answer["Access-Control-Allow-Origin"] == ORIGIN
    assert answer["Access-Control-Allow-Credentials"] == "true"
    assert answer["Access-Control-Allow-Methods"] == "GET"
    assert answer["Access-Control-Allow-Headers"] == "x-amz-date, x-other"
    assert answer["Access-Control-Max-Age"] == "60"
    assert answer["Vary"].startswith("Origin, ")


@pytest.mark.parametrize(
    ("headers", "code"),
    [
        ({"origin": ""}, "BadRequest"),
        ({"access_control_request_method": ""}, "BadRequest"),
        ({"access_control_request_headers": "x," * 200}, "BadRequest"),
        ({"access_control_request_method": "PUT"}, "AccessForbidden"),
        ({"access_control_request_headers": "y-other"}, "AccessForbidden"),
        ({"origin": "http://a.example"}, "AccessForbidden"),
    ],
)
def test_unmatched_preflight_is_refused(bucket, headers, code):
    run("PUT", DOCUMENT)
    assert code_of(lambda: preflight(**headers)) == code


def test_preflight_without_cors_rules_or_bucket_is_forbidden(bucket):
    assert code_of(preflight) == "AccessForbidden"
    request = send("OPTIONS", bucket="other", origin=ORIGIN, access_control_request_method="GET")
    assert code_of(lambda: cors.preflight(request)) == "AccessForbidden"


def allowed_origin(method, **headers):
    response, request = HttpResponse(status=404), send(method, **headers)
    assert request.bucket.name == "photos"
    cors.add_cors_headers(request, response)
    return response.headers.get("Access-Control-Allow-Origin")


def test_responses_including_errors_carry_cors_headers(bucket):
    run("PUT", DOCUMENT)
    assert allowed_origin("GET", origin=ORIGIN) == ORIGIN
    assert allowed_origin("GET") is None
    assert allowed_origin("PUT", origin=ORIGIN) is None
    assert allowed_origin("PUT", origin=ORIGIN, access_control_request_method="GET") == ORIGIN
    assert allowed_origin("GET", origin="http://a.example") is None


def test_non_ascii_origin_is_echoed_unchanged(bucket):
    run("PUT", DOCUMENT)
    origin = "https://é.example".encode().decode("latin-1")
    assert allowed_origin("GET", origin=origin) == origin

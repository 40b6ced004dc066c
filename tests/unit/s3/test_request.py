"""The target of a request as it was sent."""

import pytest
from django.test import RequestFactory

from rs3gw.s3.request import UNDERSCORED_HEADERS, S3Request


@pytest.mark.parametrize(
    ("target", "path", "query"),
    [
        ("/b/a%2Fb?x=1", "/b/a%2Fb", "x=1"),
        ("/b//a://c", "/b//a://c", ""),
        ("/a://c", "/a://c", ""),
        ("http://host:1/b/k?x=/", "/b/k", "x=/"),
        ("HTTPS://host/b", "/b", ""),
        ("http://host", "/", ""),
        ("http://host?x", "/", "x"),
        ("*", "/", ""),
    ],
)
def test_absolute_url_and_plain_path_yield_path_and_query(target, path, query):
    request = S3Request.of(RequestFactory().get("/", RAW_URI=target))
    assert (request.raw_path, request.raw_query) == (path, query)


def test_underscore_is_allowed_only_in_metadata_header_names():
    others = {"x-amz-meta-a_b": "1", "x-amz_acl": "public-read", "content_length": "5"}
    request = S3Request.of(RequestFactory().get("/", **{UNDERSCORED_HEADERS: others}))
    assert {name: request.headers.get(name) for name in others} == {
        "x-amz-meta-a_b": "1",
        "x-amz_acl": None,
        "content_length": None,
    }

"""The S3 endpoint's lightweight response class behaves like Django's."""

import pytest
from django.http import HttpResponse
from django.http.response import BadHeaderError

from rs3gw.s3.response import S3Response


def test_response_has_same_attributes_as_django_response():
    assert vars(S3Response()).keys() == vars(HttpResponse(status=200)).keys()


def test_headers_are_case_insensitive_and_case_preserving():
    answer = S3Response(b"body", 206)
    answer["ETag"] = '"1"'
    answer["etag"] = '"2"'
    assert answer["ETAG"] == answer.headers["ETag"] == '"2"'
    assert "eTag" in answer
    assert "Content-Type" not in answer
    assert list(answer.items()) == [("etag", '"2"')]
    del answer["ETag"]
    assert (list(answer.items()), answer.content, answer.status_code) == ([], b"body", 206)


@pytest.mark.parametrize("value", ["a\r\nSet-Cookie: b=1", "a\nb", "a\rb"])
def test_header_value_with_newline_is_refused(value):
    with pytest.raises(BadHeaderError):
        S3Response()["x-amz-meta-a"] = value


def test_non_ascii_header_is_encoded_like_django():
    mine, theirs = S3Response(), HttpResponse()
    mine["x-amz-meta-a"] = theirs["x-amz-meta-a"] = "naïve 漢字"
    assert mine["x-amz-meta-a"] == theirs["x-amz-meta-a"]

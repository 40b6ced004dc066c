"""Admission control on the S3 port: which requests need a slot."""

import pytest

from rs3gw.server.app import is_s3_request
from rs3gw.server.http_limits import Request

SIGNED = {"authorization": "AWS4-HMAC-SHA256 Credential=a"}


@pytest.mark.parametrize(
    ("target", "headers", "expected"),
    [
        (b"/photos/a.jpg", {}, True),
        (b"/", {}, True),
        (b"/administrators/a", {}, True),
        (b"/admin/login?next=/", {}, False),
        (b"/healthz/ready", {}, False),
        (b"/metrics", {}, False),
        (b"/a%70i/cluster/status", {}, False),
        (b"/admin/a", SIGNED, True),
    ],
)
def test_only_s3_requests_need_admission_slot(target, headers, expected):
    assert is_s3_request(Request(target=target, headers=headers)) is expected

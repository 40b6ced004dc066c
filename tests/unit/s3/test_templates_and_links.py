"""Policy templates, and presigned URLs that browsers do not normalize."""

import pytest

from rs3gw.s3.core import operation_routing, presigned_urls, signature_v4
from rs3gw.s3.core.policies.policy_parser import parse_user_policy
from rs3gw.s3.core.policies.templates import TEMPLATES, describe_template_policy, policy_text


@pytest.mark.parametrize("kind", TEMPLATES)
@pytest.mark.parametrize("bucket", ["", "photos"])
def test_template_policy_is_valid_and_recognized(kind, bucket):
    text = policy_text(kind, bucket)
    parse_user_policy(text)
    assert describe_template_policy(text) == f"{TEMPLATES[kind].label}: {bucket or 'all buckets'}"
    assert describe_template_policy(text + " ") == describe_template_policy("{}") == ""


@pytest.mark.parametrize("key", ["a/b", "..", "../../x", "./a", "a/.", "...", "a//b"])
def test_presigned_url_path_has_no_dot_segments(key):
    signer = presigned_urls.Signer("KEY", "secret", "us-east-1", "http://node:9000")
    url = presigned_urls.presigned_url(
        signer=signer,
        method="GET",
        path=f"/photos/{key}",
        amz_date="20260101T000000Z",
        expires_seconds=60,
        query={},
    )
    path = url.removeprefix("http://node:9000").partition("?")[0]
    assert not {".", ".."} & set(path.split("/"))
    assert operation_routing.parse_target(path, "node:9000", "") == operation_routing.Target(
        "photos", key
    )
    assert signature_v4.canonical_path(path) == f"/photos/{key}"

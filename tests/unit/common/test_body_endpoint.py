"""The settings of the endpoint for bodies are complete and clear, or the node does not start."""

import pytest

from rs3gw.common.environment.body_endpoint import body_endpoint
from rs3gw.common.errors import SettingError

GIVEN = {
    "url": "https://ceph.example.com",
    "signing_region": "eu",
    "access_key": "id",
    "secret_key": "hush",
    "is_needed": True,
}


@pytest.mark.parametrize(
    ("place", "bucket", "prefix"),
    [
        ("s3://bodies", "bodies", ""),
        ("s3://bodies/", "bodies", ""),
        ("s3://bodies/a", "bodies", "a/"),
        ("s3://bodies/a/b.c/", "bodies", "a/b.c/"),
    ],
)
def test_body_store_url_is_parsed_into_bucket_and_prefix(place, bucket, prefix):
    found = body_endpoint(place, **GIVEN)
    assert (found.bucket, found.prefix) == (bucket, prefix)
    assert "hush" not in repr(found)


@pytest.mark.parametrize("place", ["bodies", "https://bodies/a", "s3://b", "s3://bodies/../a"])
def test_invalid_body_store_url_is_refused(place):
    with pytest.raises(SettingError, match="s3://bucket/prefix"):
        body_endpoint(place, **GIVEN)


@pytest.mark.parametrize(
    ("place", "changed", "name"),
    [
        ("", {}, "RS3GW_BODY_STORE_URL"),
        ("s3://bodies", {"access_key": ""}, "RS3GW_BODY_STORE_ACCESS_KEY"),
        ("s3://bodies", {"secret_key": ""}, "RS3GW_BODY_STORE_SECRET_KEY"),
    ],
)
def test_body_store_error_names_missing_setting(place, changed, name):
    with pytest.raises(SettingError, match=f"^{name}="):
        body_endpoint(place, **{**GIVEN, **changed})


def test_file_body_store_needs_no_endpoint_settings():
    assert body_endpoint("", **{**GIVEN, "is_needed": False}) is None

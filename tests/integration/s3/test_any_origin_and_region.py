"""The settings with which a node allows every origin and region, as MinIO does."""

import pytest
from botocore.exceptions import ClientError
from django.test import RequestFactory

from rs3gw.common import identity
from rs3gw.s3.views import endpoint
from rs3gw.storage import clock_shards
from tests.integration.s3.in_process import client_of_views

ORIGIN = "https://app.example.com"
ALLOWED = "Access-Control-Allow-Origin"


@pytest.fixture
def s3(transactional_db):
    identity.ensure()
    clock_shards.init_clock()
    client = client_of_views()
    client.create_bucket(Bucket="photos")
    return client


def from_page(method, target="/photos/a"):
    headers = {"Host": "node.test", "Origin": ORIGIN}
    if method == "OPTIONS":
        headers |= {"Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": "x-a"}
    return endpoint(RequestFactory().generic(method, target, headers=headers, RAW_URI=target))


@pytest.mark.parametrize(
    ("origins", "answer"),
    [([], None), (["*"], ORIGIN), (["https://*.example.com"], ORIGIN), (["https://app"], None)],
)
def test_setting_decides_where_there_are_no_rules(s3, settings, origins, answer):
    settings.RS3GW_CORS_ORIGINS = origins
    for target in ("/photos/a", "/missing/a", "/"):
        assert from_page("OPTIONS", target).get(ALLOWED) == answer
        assert from_page("GET", target).get(ALLOWED) == answer
    assert from_page("GET").status_code == 403


def test_page_may_send_any_header_and_read_the_entity_tag(s3, settings):
    settings.RS3GW_CORS_ORIGINS = ["*"]
    s3.put_object(Bucket="photos", Key="a")
    link = s3.generate_presigned_url("get_object", {"Bucket": "photos", "Key": "a"})
    response = from_page("GET", link.removeprefix("http://node.test"))
    assert "ETag" in response["Access-Control-Expose-Headers"]
    assert from_page("OPTIONS")["Access-Control-Allow-Headers"] == "x-a"


def test_rules_of_a_bucket_replace_the_setting(s3, settings):
    settings.RS3GW_CORS_ORIGINS = ["*"]
    rule = {"AllowedOrigins": ["https://other.example.com"], "AllowedMethods": ["GET", "PUT"]}
    s3.put_bucket_cors(Bucket="photos", CORSConfiguration={"CORSRules": [rule]})
    assert from_page("OPTIONS").status_code == 403
    assert ALLOWED not in from_page("GET")


def test_other_locations_need_the_setting(s3, settings):
    def create(location):
        s3.create_bucket(
            Bucket=location, CreateBucketConfiguration={"LocationConstraint": location}
        )

    create("aws-global")
    with pytest.raises(ClientError, match="InvalidLocationConstraint"):
        create("auto")
    settings.RS3GW_ACCEPT_ANY_REGION = True
    create("auto")
    assert len(s3.list_buckets()["Buckets"]) == 3


def test_call_of_mc_admin_is_told_the_command_to_use(s3):
    assert b"rs3gw users" in from_page("PUT", "/minio/admin/v3/add-user").content
    assert b"rs3gw policies" in from_page("PUT", "/minio/admin/v3/set-user-or-group-policy").content

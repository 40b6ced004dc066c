"""Objects arrive intact despite providers' documented differences from Amazon S3."""

import os

import pytest
from django.urls import reverse

from replication.log.writes import object_writes
from replication.models import ReplicationRegion
from replication.regions.connections.connecting import run_region_test
from rs3gw.storage import endpoint_features
from tests.integration.replication.multipart_objects import put_in_parts
from tests.integration.replication.regions.s3_endpoints.standins import PROVIDERS

MIB = 2**20
CROWDED = {"notes": "n" * 1945}


def read_capabilities(far):
    return endpoint_features.read(far.server.url)


@pytest.mark.parametrize("name", PROVIDERS)
def test_every_kind_of_object_arrives_at_every_provider(connect, name):
    far = connect(name)
    uneven = {1: os.urandom(5 * MIB + 7), 2: os.urandom(6 * MIB), 3: b"end"}
    far.put("tagged", b"hello", tags={"team": "red"}, metadata={"color": "blue"})
    far.put("crowded", b"crowded", metadata=CROWDED)
    put_in_parts(far, "film", uneven)
    far.send()
    far.retry()
    assert far.waiting() == []
    assert far.shown("tagged").body == b"hello"
    assert far.shown("crowded").body == b"crowded"
    assert far.shown("crowded").headers["x-amz-meta-notes"] == CROWDED["notes"]
    assert far.shown("film").body == b"".join(uneven.values())
    assert far.shown("tagged").tags == ({"team": "red"} if read_capabilities(far).tags else {})
    before = far.server.received_bytes
    far.put("tagged", b"hello again")
    # The same bytes, so the note beside it has the same name.
    far.put("crowded", b"crowded", metadata={"notes": "m" * 1945})
    far.send()
    assert far.shown("crowded").headers["x-amz-meta-notes"][0] == "m"
    for key in ("crowded", "film"):
        object_writes.delete_object(bucket=far.bucket, key=key)
    far.send()
    assert far.waiting() == []
    assert far.server.received_bytes - before < 1000
    assert far.server.keys("photos") == ["tagged"]


def test_region_reports_features_its_endpoint_lacks(connect, admin_client):
    far = connect("R2")
    far.put("tagged", b"hello", tags={"team": "red"})
    far.send()
    assert far.waiting() == []
    region = ReplicationRegion.objects.get(name="far")
    page = reverse("admin:replication_replicationregion_change", args=[region.pk])
    assert "copied without their tags" in admin_client.get(page).content.decode()
    [told] = admin_client.get("/api/regions/far/").json()["capabilities"]
    assert (told["endpoint"], told["tags"]) == (far.server.url, False)
    assert any("without their tags" in sentence for sentence in told["limits"])


@pytest.mark.parametrize("name", PROVIDERS)
def test_connection_test_detects_provider_capabilities(connect, name):
    far = connect(name)
    provider = far.server.provider
    test = run_region_test(ReplicationRegion.objects.get(name="far"))
    found = {check["name"]: check for check in test.checks}
    assert "failed" not in {check["verdict"] for check in test.checks}, test.checks
    assert found["tags"]["verdict"] == ("ok" if provider.has_tagging else "warning")
    assert (provider.location or "can be created") in found["bucket"]["found"]
    now = read_capabilities(far)
    assert (now.tags, now.versioning) == (provider.has_tagging, provider.has_versioning)
    assert now.sha256 == (name != "B2")
    assert now.uneven_parts != provider.has_equal_parts
    assert (now.metadata_bytes > 2048) == (provider.metadata_bytes_max > 2048)
    assert now.keeps_metadata_case != provider.has_capital_names
    assert bool(now.opaque_tag_buckets) == (provider.encrypts == "aws:kms")
    assert far.server.buckets == {}
    # What is known spares the first objects a refusal.
    far.put("tagged", b"hello", tags={"team": "red"})
    far.send()
    assert far.server.asked.count("PutObject") - far.server.asked.count("DeleteObject") <= 1
    assert far.shown("tagged").body == b"hello"

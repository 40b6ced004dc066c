"""Two conditional writes that both succeeded are kept, and shown until a person decides."""

import re
from hashlib import sha256

import pytest

from replication.regions.tasks import fetch_conflict_bodies
from rs3gw.alerts import tasks as alert_tasks
from rs3gw.alerts.models import AlertStanding
from rs3gw.bodies import body_reads
from rs3gw.common import clock
from rs3gw.storage import tasks as storage_tasks
from tests.helpers import collector
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    VERSIONING,
    findings,
    mirror,
    work,
)
from tests.simulation.regions.sites import etag_of, key_of

ALICE, IS_NEW = key_of("alice"), {"if-none-match": "*"}


@pytest.fixture
def both(regions):
    regions[0].put("app")
    mirror(*regions, writes="both")
    return regions


def put(region, condition=IS_NEW):
    assert region.s3(ALICE, "PUT", "/app/k", body=region.region, headers=condition).status == 200


def copy(region):
    region.put(f"app/{region.region}", region.region)
    headers = {"x-amz-copy-source": f"app/{region.region}", **IS_NEW}
    assert region.s3(ALICE, "PUT", "/app/k", headers=headers).status == 200


def upload(region):
    begun = region.s3(ALICE, "POST", "/app/k", {"uploads": ""}).body.decode()
    query = {"uploadId": re.search("<UploadId>(.*)</UploadId>", begun)[1]}
    region.put("app/k", region.region, {**query, "partNumber": "1"})
    part = f"<Part><PartNumber>1</PartNumber><ETag>{etag_of(region.region)}</ETag></Part>"
    body = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"
    assert region.s3(ALICE, "POST", "/app/k", query, body=body, headers=IS_NEW).status == 200


def waiting(region):
    return region.api("GET", "conflicts/?state=open")["results"]


def kept_texts(region):
    [conflict] = waiting(region)
    path = f"conflicts/{conflict['identity']}/content/?write="
    with region.entered():
        return {
            region.rest("GET", path + w["write"]).getvalue().decode() for w in conflict["writes"]
        }


@pytest.mark.parametrize(
    ("write", "strategy"),
    [
        (put, {"strategy": "last_write_wins"}),
        (copy, {"strategy": "first_write_wins"}),
        (upload, {"strategy": "custom", "resolver": "largest"}),
    ],
)
def test_both_bodies_outlast_an_overwrite_and_the_retention(both, write, strategy, settings):
    us, eu = both
    us.api("PUT", "buckets/app/conflict-resolution/", strategy)
    write(us), write(eu)
    work(us, eu)
    assert us.get("app/k") == eu.get("app/k")
    us.put("app/k", "later")
    work(us, eu)
    settings.RS3GW_CONFLICT_RETENTION_SECONDS = settings.RS3GW_BLOB_GRACE_SECONDS = 0
    for region in both:
        with region.entered():
            storage_tasks.update_conflicts()
            collector.collect(now=clock.now() + 5, grace_seconds=0)
        assert kept_texts(region) == {us.region, eu.region}
        assert "1 conflict" in findings(region)
    closed = us.api("POST", f"conflicts/{waiting(us)[0]['identity']}/dismiss/")
    assert (closed["state"], us.get("app/k")) == ("resolved", "later")
    eu.api("POST", f"conflicts/{closed['identity']}/keep/", {"write": "oldest"})
    assert (waiting(eu), eu.get("app/k")) == ([], us.region)


def test_conflict_alerts_at_once_and_one_decision_ends_it_in_both_regions(both):
    us, eu = both
    us.put("app", VERSIONING, {"versioning": ""})
    us.put("app/k", "base")
    work(us, eu)
    for region in both:
        put(region, {"if-match": etag_of("base")})
    work(us, eu)
    with eu.entered():
        alert_tasks.watch()
        assert AlertStanding.objects.filter(rule="Rs3gwConflictHidesWrite", ended_at=0).exists()
    path = f"conflicts/{waiting(eu)[0]['identity']}"
    assert eu.rest("POST", f"{path}/dismiss/").status_code == 400
    eu.api("POST", f"{path}/keep/", {"write": "oldest"})
    work(us, eu)
    assert [(waiting(one), one.get("app/k")) for one in both] == [([], us.region)] * 2


def test_write_that_was_deleted_before_the_regions_met_is_kept_by_the_other(both):
    us, eu = both
    put(us), put(eu)
    us.delete("app/k")
    work(us, eu)
    assert kept_texts(eu) == {us.region, eu.region}


def test_plain_copies_of_a_conditional_write_need_no_person(both):
    put(both[0])
    work(*both)
    for region in both:
        region.s3(ALICE, "PUT", "/app/copy", headers={"x-amz-copy-source": "app/k"})
    work(*both)
    assert [one["state"] for one in both[0].api("GET", "conflicts/")["results"]] == ["auto"]


def test_node_fetches_a_body_that_only_its_conflict_needs(both, monkeypatch):
    us, eu = both
    text = "large" * 9000
    us.s3(ALICE, "PUT", "/app/k", body=text, headers=IS_NEW)
    put(eu)
    work(eu)
    us.delete("app/k")
    [file] = us.directory.rglob(sha256(text.encode()).hexdigest())
    file.unlink()
    with us.entered(), monkeypatch.context() as members:
        members.setattr(body_reads, "read_body_range", lambda *_: iter([text.encode()]))
        fetch_conflict_bodies()
    assert kept_texts(us) == {text, eu.region}

"""Health checks by bucket, and which rules may read through."""

import pytest

from replication.log import entry_conversion, write_holds
from replication.log.errors import ControlError
from replication.log.writes import bucket_writes
from replication.models import AppliedActor
from replication.regions.read_through import allowed_buckets, region_requests, remote_reads
from replication.regions.rules import rule_writes
from replication.regions.sync_status import topology
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket


def test_health_check_needs_no_login_and_reveals_no_details(client, api, bucket):
    def check(path):
        answer = client.get(f"/healthz/{path}")
        return answer.status_code, answer.text

    write_holds.apply_hold(bucket_writes.create_bucket(name="rs3gw-drill-1").name, {"region": "x"})
    assert check("region?require=writable") == (200, "ok")
    assert check("buckets/photos?require=fresh,writable") == (200, "ok")
    write_holds.apply_hold("photos", {"region": "eu-west-1"})
    assert check("buckets/photos?require=fresh") == check("region") == (200, "ok")
    for path in ("buckets/photos?require=writable", "region?require=writable", "buckets/other"):
        assert check(path) == (503, "unavailable")
    assert check("region?require=writeable")[0] == check("region?fresh=1")[0] == 400
    assert "main region is eu-west-1" in api.get("/api/cluster/bucket-health").text
    assert client.get("/api/cluster/bucket-health").status_code in (401, 403)


def test_rule_cannot_combine_body_transform_with_read_through(bucket, region):
    steps = ({"kind": "recompress", "encoding": "zstd"},)
    with pytest.raises(ControlError, match="read-through"):
        rule_writes.save_rule(
            name="r", bucket="photos", region=region, transforms=steps, read_through=True
        )


def test_topology_report_updates_read_through_source_regions(bucket, region):
    rule_writes.save_rule(name="r", bucket="photos", region=region, read_through=True)
    report = topology.links_response("eu-west-1")
    topology.LINKS_SECTION.receive("eu-west-1", report)
    assert allowed_buckets.source_regions("photos", "root") == ("eu-west-1",)
    report["read_through"] = []
    topology.LINKS_SECTION.receive("eu-west-1", report)
    assert allowed_buckets.source_regions("photos", "root") == ()


def test_read_through_ignores_deleted_object_and_other_owners_bucket(bucket, region, monkeypatch):
    def found_in(source):
        entry = Entry(bucket_id=0, key="a", actor=7 << 20, seq=5, hlc=1)
        event = entry_conversion.event_from_entry(entry, source, origin_region="eu-west-1")
        record = {"owner": source.owner, "region": source.region}
        answer = {"event": event.to_wire(), "bucket": record, "is_being_copied": False}
        monkeypatch.setattr(region_requests, "call_region", lambda *_: answer)
        return remote_reads.find_remote_version(["eu-west-1"], bucket, "a", None)[0] is not None

    assert found_in(bucket)
    other = "11111111-1111-4111-8111-111111111111"
    assert not found_in(Bucket(name="photos", incarnation=other, owner="bob", region="eu-west-1"))
    AppliedActor.objects.create(actor=7 << 20, frontier=5, is_remote=True)
    assert not found_in(bucket)

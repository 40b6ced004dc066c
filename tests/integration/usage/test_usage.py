"""Size and traffic over time, and access logs."""

import json
import shlex
from datetime import timedelta
from types import SimpleNamespace

import pytest
from botocore.exceptions import ClientError

from cluster import selectors, transport
from cluster.core.node import NodeInfo, NodeState
from replication.log.writes import bucket_writes, object_writes
from rs3gw.common import clock
from rs3gw.s3 import traffic
from rs3gw.storage import usage
from rs3gw.usage import daily_usage, spool
from rs3gw.usage.models import UsageDay
from tests.integration.s3.in_process import client_of_views


def drop_spool():
    spool.flush()
    for kind in (spool.TRAFFIC, spool.ACCESS_LOGS):
        with spool.consume(kind):
            pass


@pytest.fixture
def s3(api, bucket):
    drop_spool()
    return client_of_views()


@pytest.fixture
def days_later(monkeypatch):
    now = clock.utcnow()
    return lambda days: monkeypatch.setattr(clock, "utcnow", lambda: now + timedelta(days))


def work():
    spool.flush()
    usage.measure(seconds_max=60)
    daily_usage.update()
    traffic.deliver_logs()


def report(api, *names, query=""):
    return [tuple(row[name] for name in names) for row in api.get(f"/api/usage/?{query}").json()]


def test_traffic_is_added_up_by_bucket_and_user(api, s3):
    s3.put_object(Bucket="photos", Key="a", Body=b"x" * 1000)
    work()
    s3.get_object(Bucket="photos", Key="a", Range="bytes=0-99")
    s3.head_object(Bucket="photos", Key="a")
    spool.count_request("photos", "-bob", 0, 7)
    work()
    work()
    numbers = ("size_bytes", "growth_bytes", "requests", "bytes_in", "bytes_out")
    assert report(api, "bucket", *numbers) == [("photos", 1000, 1000, 4, 1000, 107)]
    assert report(api, *numbers, query="by=user&user=root") == [(1000, 1000, 3, 1000, 100)]
    lines = api.get("/api/usage/csv/?by=user&step=month").content.decode().splitlines()
    assert (
        lines[0] == "period,user,object_count,size_bytes,growth_bytes,requests,bytes_in,bytes_out"
    )
    assert f"{clock.utcnow():%Y-%m},'-bob,0,0,0,1,0,7" in lines


def test_usage_report_tracks_bucket_growth_until_deletion(api, s3, bucket, put_object, days_later):
    put_object(bucket, "old", b"x" * 100)
    days_later(1)
    work()
    days_later(3)
    put_object(bucket, "new", b"x" * 50)
    work()
    assert report(api, "size_bytes", "growth_bytes") == [(150, 50)]
    for key in ("old", "new"):
        object_writes.delete_object(bucket=bucket, key=key)
    bucket_writes.delete_bucket(bucket=bucket)
    for day in (4, 5):
        days_later(day)
        work()
    by_day = report(api, "size_bytes", "growth_bytes", query="step=day")
    assert by_day == [(100, 0), (150, 50), (0, -150)]
    days_later(daily_usage.RETENTION_DAYS + 6)
    work()
    assert not UsageDay.objects.exists()


@pytest.mark.parametrize("query", ["by=node", "since=soon", "since=2026-02-01&until=2026-01-01"])
def test_invalid_usage_query_returns_400(api, query):
    assert api.get(f"/api/usage/?{query}").status_code == 400


def test_usage_page_sorts_by_selected_metric(console, s3):
    assert "No usage in this period" in console.get("/admin/usage/?days=x&show=y").text
    s3.put_object(Bucket="photos", Key="a", Body=b"x")
    spool.count_request("videos", "", 0, 2048)
    work()
    for show, first in (("size_bytes", "photos"), ("bytes_out", "videos")):
        assert console.get(f"/admin/usage/?show={show}").context["rows"][0][0] == first
    assert "(anonymous)" in console.get("/admin/usage/?by=user&bucket=videos").text


def log_into(s3, target):
    status = {"LoggingEnabled": {"TargetBucket": target, "TargetPrefix": "photos/"}}
    s3.put_bucket_logging(Bucket="photos", BucketLoggingStatus=status)
    assert s3.get_bucket_logging(Bucket="photos")["LoggingEnabled"] == status["LoggingEnabled"]


def test_requests_are_logged_into_a_bucket(s3):
    s3.create_bucket(Bucket="logs")
    log_into(s3, "logs")
    s3.put_object(Bucket="photos", Key='a "b"\nc', Body=b"12345")
    with pytest.raises(ClientError):
        s3.get_object(Bucket="photos", Key="missing")
    work()
    [stored] = s3.list_objects_v2(Bucket="logs", Prefix="photos/")["Contents"]
    text = s3.get_object(Bucket="logs", Key=stored["Key"])["Body"].read().decode()
    *_, put, get = map(shlex.split, text.splitlines())
    assert (put[1], put[5], put[7], put[8]) == (
        "photos",
        "root",
        "REST.PUT.OBJECT",
        "a%20%22b%22%0Ac",
    )
    assert get[9:12] == ["GET /photos/missing HTTP/1.1", "404", "NoSuchKey"]
    s3.put_bucket_logging(Bucket="photos", BucketLoggingStatus={})
    s3.list_objects_v2(Bucket="photos")
    work()
    assert s3.list_objects_v2(Bucket="logs")["KeyCount"] == 1


def test_access_logs_are_never_delivered_to_bucket_of_another_account(api, s3):
    s3.create_bucket(Bucket="logs")
    log_into(s3, "logs")
    s3.delete_bucket(Bucket="logs")
    bucket_writes.create_bucket(name="logs", owner="eve")
    work()
    assert api.get("/api/buckets/logs/objects/").json()["objects"] == []
    for target in ("logs", "missing"):
        with pytest.raises(ClientError, match="InvalidTargetBucketForLogging"):
            log_into(s3, target)


def test_usage_counts_from_peers_are_merged_once_and_never_decrease(api, s3, monkeypatch):
    spool.count_request("photos", "root", 0, 0)
    work()
    own = UsageDay.objects.filter(requests=1).values().get()
    pages = [[own | {"source": 7, "requests": count}] for count in (3, 5, 5, 4)] + [[own], []]

    def answer(*_, **__):
        return SimpleNamespace(body=json.dumps({"source": 7, "rows": pages.pop(0)}, default=str))

    other = NodeInfo(
        node_id="node-2", address="127.0.0.1:9", state=NodeState.ACTIVE, last_seen=clock.utcnow()
    )
    monkeypatch.setattr(selectors, "routable", lambda: [other])
    monkeypatch.setattr(transport, "client", lambda _: SimpleNamespace(request=answer))
    daily_usage.update()
    assert report(api, "requests") == [(6,)]

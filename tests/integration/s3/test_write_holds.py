"""A bucket whose main site is another region serves reads and refuses writes."""

import pytest
from botocore.exceptions import ClientError

from replication.log import write_holds
from replication.log.errors import WritesHeld
from replication.log.writes import object_writes
from replication.log.writes.register_writes import delete_register, put_register
from rs3gw.storage import clock_shards, selectors
from tests.integration.s3.in_process import client_of_views


@pytest.fixture
def s3(db):
    clock_shards.init_clock()
    client = client_of_views()
    client.create_bucket(Bucket="held")
    client.put_object(Bucket="held", Key="a", Body=b"text")
    return client


def hold(bucket="held"):
    put_register(scope=write_holds.SCOPE, name=bucket, value={"region": "eu-west-1"})


@pytest.mark.parametrize(
    ("operation", "more"),
    [
        ("put_object", {"Body": b"new"}),
        ("delete_object", {}),
        ("create_multipart_upload", {}),
        ("put_object_tagging", {"Tagging": {"TagSet": []}}),
    ],
)
def test_write_is_refused_until_write_hold_is_removed(s3, operation, more):
    hold()
    with pytest.raises(ClientError, match=r"ServiceUnavailable.*main site is eu-west-1"):
        getattr(s3, operation)(Bucket="held", Key="a", **more)
    assert s3.get_object(Bucket="held", Key="a")["Body"].read() == b"text"
    delete_register(scope=write_holds.SCOPE, name="held")
    getattr(s3, operation)(Bucket="held", Key="a", **more)


def test_write_started_before_write_hold_is_not_committed(s3):
    bucket = selectors.get_bucket("held")
    entry = selectors.find_entry(bucket, "a")
    hold()
    with pytest.raises(WritesHeld):
        object_writes.copy_object(bucket=bucket, key="b", source=entry, headers=entry.headers)
    with pytest.raises(WritesHeld):
        object_writes.write_entries(bucket, "a", lambda _: [entry], None)
    assert selectors.find_entry(bucket, "b") is None


def test_write_hold_applies_to_bucket_created_later(s3):
    hold("later")
    s3.create_bucket(Bucket="later")
    assert selectors.get_bucket("later").writes_held_for == "eu-west-1"

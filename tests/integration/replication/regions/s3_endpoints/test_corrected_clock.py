"""An S3 endpoint accepts copies from a clock that is a few minutes ahead."""

from replication.log.writes import bucket_writes
from replication.models import BucketReplicationConfig
from replication.regions.rules import rule_writes
from tests.helpers.wrong_clock import Machine


def test_copy_with_a_future_timestamp_is_overwritten(far, monkeypatch):
    region = BucketReplicationConfig.objects.get(name="out").region
    rule_writes.save_rule(name="out", bucket=far.bucket.name, region=region, version_deletes=False)
    bucket_writes.put_bucket_setting(bucket=far.bucket, name="versioning", value="Enabled")
    machine = Machine(monkeypatch)
    for error_seconds, text in ((400, b"early"), (0, b"later")):
        machine.set_clock(error_seconds)
        far.put("k", text)
        far.send()
        assert far.read("k") == text

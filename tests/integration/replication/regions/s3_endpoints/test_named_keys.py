"""A rule to another provider needs the named key of each object."""

import pytest

from replication.log.writes import object_writes
from replication.models import ReplicationRegion
from replication.regions.rules import rule_writes
from rs3gw.kms import services
from rs3gw.s3 import encryption
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from tests.integration.replication.regions.s3_endpoints import standins


@pytest.mark.parametrize(
    ("steps", "asked"),
    [
        ([], ("AES256", None)),
        ([{"kind": "recompress", "encoding": "identity"}], ("AES256", None)),
        ([{"kind": "key", "name": "theirs"}], ("aws:kms", "theirs")),
    ],
)
def test_object_waits_for_its_key_while_others_are_sent(connect, monkeypatch, steps, asked):
    far, requests, on_put = connect("amazon"), {}, standins._Handler.on_put_object

    def record(handler, bucket, key):
        requests[key] = handler.headers[encryption.HEADER], handler.headers[encryption.KEY_ID]
        return on_put(handler, bucket, key)

    monkeypatch.setattr(standins._Handler, "on_put_object", record)
    region = ReplicationRegion.objects.get(name="far")
    rule_writes.save_rule(name="out", bucket="photos", region=region, transforms=steps)
    sealing = encryption.for_new_object({encryption.HEADER: encryption.KMS}, far.bucket)
    body = blobs.stage([b"salaries"], key=sealing.data_key)
    headers = ObjectHeaders(encryption=sealing.description)
    object_writes.put_object(bucket=far.bucket, key="pay", body=body, headers=headers)
    key = services.change(services.get("root", "default"), is_enabled=False, author="")
    far.put("plain")
    far.send()
    [(state, reason)] = far.waiting()
    assert (state, far.server.keys("photos")) == ("retry", ["plain"]) and "disabled" in reason
    services.change(key, is_enabled=True, author="")
    far.retry()
    assert (far.shown("pay").body, requests["pay"], far.waiting()) == (b"salaries", asked, [])

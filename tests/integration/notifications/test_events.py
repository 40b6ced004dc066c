"""What an S3 client configures, and what a webhook then receives."""

import hmac
import json

import pytest
from botocore.exceptions import ClientError

from rs3gw.alerts import measuring
from rs3gw.common import clock
from rs3gw.monitoring import prometheus_metrics
from rs3gw.notifications import status, targets
from rs3gw.notifications.core.target_settings import BadTarget
from rs3gw.notifications.delivery import deliver_to_target
from rs3gw.s3 import tasks
from rs3gw.s3.accounts import access_keys, users
from rs3gw.storage import commit
from tests.helpers.webhooks import rule, subscribe
from tests.integration.s3.in_process import client_with

KEY = {"Bucket": "photos", "Key": "k"}


def put(s3, *keys, bucket="photos"):
    for key in keys:
        s3.put_object(Bucket=bucket, Key=key, Body=b"")


def delivered_keys(hook):
    deliver_to_target("hook")
    return [record["s3"]["object"]["key"] for record in hook.records]


def test_webhook_receives_test_event_then_signed_records(s3, hook):
    subscribe(s3, rule() | {"Id": "all"})
    answer = s3.put_object(Bucket="photos", Key="a b/ü+.jpg", Body=b"hello")
    assert delivered_keys(hook) == ["a+b/%C3%BC%2B.jpg"]
    (_, test), (headers, body) = hook.messages
    assert json.loads(test)["Event"] == "s3:TestEvent"
    signed = f"{headers['X-Rs3gw-Webhook-Time']}.".encode() + body
    code = hmac.digest(hook.secret.encode(), signed, "sha256").hex()
    assert headers["X-Rs3gw-Webhook-Signature"] == f"v1={code}"
    (record,) = hook.records
    assert record["userIdentity"] == {"principalId": "root"}
    assert record["requestParameters"] == {"sourceIPAddress": "127.0.0.1"}
    assert record["responseElements"]["x-amz-request-id"] == answer["ResponseMetadata"]["RequestId"]
    assert record["s3"]["configurationId"] == "all"
    about = record["s3"]["object"]
    assert (about["size"], about["eTag"]) == (5, answer["ETag"].strip('"'))
    assert "versionId" not in about


def test_each_operation_has_its_event_name(s3, hook):
    groups = ["ObjectCreated", "ObjectRemoved", "ObjectTagging", "LifecycleExpiration"]
    subscribe(s3, rule("hook", "s3:ObjectAcl:Put", *(f"s3:{group}:*" for group in groups)))
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    version = s3.put_object(**KEY)["VersionId"]
    s3.copy_object(**KEY, CopySource="photos/k", MetadataDirective="REPLACE")
    upload = KEY | {"UploadId": s3.create_multipart_upload(**KEY)["UploadId"]}
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"x")["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    s3.put_object_tagging(**KEY, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    s3.delete_object_tagging(**KEY)
    s3.put_object_acl(**KEY, ACL="private")
    with pytest.raises(ClientError, match="PreconditionFailed"):
        s3.put_object(**KEY, IfNoneMatch="*")
    expiry = {"Status": "Enabled", "Filter": {}, "Expiration": {"Date": "2020-01-01T00:00:00Z"}}
    s3.put_bucket_lifecycle_configuration(
        Bucket="photos", LifecycleConfiguration={"Rules": [expiry]}
    )
    tasks.expire_objects()
    s3.delete_object(**KEY)
    s3.delete_objects(Bucket="photos", Delete={"Objects": [{"Key": "k", "VersionId": version}]})
    deliver_to_target("hook")
    assert [record["eventName"] for record in hook.records] == [
        "ObjectCreated:Put",
        "ObjectCreated:Copy",
        "ObjectCreated:CompleteMultipartUpload",
        "ObjectTagging:Put",
        "ObjectTagging:Delete",
        "ObjectAcl:Put",
        "LifecycleExpiration:DeleteMarkerCreated",
        "ObjectRemoved:DeleteMarkerCreated",
        "ObjectRemoved:Delete",
    ]
    assert hook.records[-1]["s3"]["object"]["versionId"] == version
    sequencers = [record["s3"]["object"]["sequencer"] for record in hook.records]
    assert sequencers == sorted(set(sequencers))


def test_filters_select_keys_until_the_rules_are_removed(s3, hook):
    rules = [rule(prefix="a&", suffix=".jpg") | {"Id": "<1>"}, rule(Prefix="b+c") | {"Id": "2"}]
    subscribe(s3, *rules)
    assert s3.get_bucket_notification_configuration(Bucket="photos")["QueueConfigurations"] == rules
    put(s3, "a&.jpg", "a&.png", "x.jpg", "b c")
    subscribe(s3)
    put(s3, "b c")
    assert sorted(delivered_keys(hook)) == ["a%26.jpg", "b+c"]


def test_invalid_notification_rules_are_refused(s3, hook):
    hook.status = 500
    for problem, rules in {
        "one of the events": [rule("hook", "s3:ObjectCreated:Nothing")],
        "prefix or suffix": [rule(infix="a")],
        "only one prefix": [rule(prefix="a", Prefix="b")],
        "Two rules": [rule(prefix="a"), rule("hook", "s3:ObjectCreated:Put", suffix="b")],
        "unique": [rule(prefix=prefix) | {"Id": "1"} for prefix in "ab"],
        "Write the ARN": [rule() | {"QueueArn": "hook"}],
        "region": [rule() | {"QueueArn": "arn:aws:sqs:eu-west-1::hook"}],
        "cannot send to": [rule("missing")],
        "did not accept": [rule()],
    }.items():
        with pytest.raises(ClientError, match=f"InvalidArgument.*{problem}"):
            subscribe(s3, *rules)
    assert "QueueConfigurations" not in s3.get_bucket_notification_configuration(Bucket="photos")


def test_account_can_use_target_only_while_authorized(hook):
    users.create_user(user_id="shop")
    key, secret = access_keys.create_access_key(owner="shop")
    shop = client_with(key.access_key_id, secret)
    shop.create_bucket(Bucket="orders")
    for skips in (False, True):
        with pytest.raises(ClientError, match="cannot send to"):
            subscribe(shop, rule(), bucket="orders", SkipDestinationValidation=skips)
    assert hook.messages == []
    targets.save("hook", {"accounts": ["shop"]}, author="")
    subscribe(shop, rule(), bucket="orders")
    put(shop, "given", bucket="orders")
    targets.save("hook", {"accounts": []}, author="")
    put(shop, "taken", bucket="orders")
    assert delivered_keys(hook) == ["given"]


def test_deleted_account_loses_its_targets(hook):
    account = users.create_user(user_id="shop")
    targets.save("hook", {"accounts": ["shop", "root"]}, author="")
    users.delete_user(account)
    assert targets.get("hook").accounts == ["root"]


def test_failing_target_is_reported_and_its_queue_is_bounded(one_shard, s3, hook):
    hook.status = 503
    targets.save("hook", {"queue_limit": 3}, author="")
    subscribe(s3, rule(), SkipDestinationValidation=True)
    put(s3, *"abcde")
    deliver_to_target("hook")
    assert {("notification_fails", "hook"), ("notification_drops", "hook")} <= {
        *measuring.measure_all()
    }
    page = prometheus_metrics.render_metrics().decode()
    for name, value in {"waiting": 3, "failing": 1, "dropped_total": 2}.items():
        assert f'rs3gw_notifications_{name}{{target="hook"}} {value}.0' in page
    targets.skip_oldest_event(targets.get("hook"))
    with pytest.raises(BadTarget, match="Nothing was skipped"):
        targets.skip_oldest_event(targets.get("hook"))
    hook.status = 200
    assert delivered_keys(hook) == ["d", "e"]
    assert status.all_target_statuses()[0].state == "ok"


@pytest.mark.parametrize(("days", "keys"), [(6, ["a"]), (8, [])])
def test_queued_events_expire_after_one_week(s3, hook, monkeypatch, days, keys):
    targets.save("hook", {"is_enabled": False}, author="")
    subscribe(s3, rule())
    put(s3, "a")
    assert delivered_keys(hook) == []
    later_ms = clock.now_ms() + days * 86_400_000
    monkeypatch.setattr(clock, "now_ms", lambda: later_ms)
    assert measuring.measure_all()["notification_lag", "hook"] > 5 * 86_400
    targets.save("hook", {"is_enabled": True}, author="")
    assert delivered_keys(hook) == keys


def test_recreated_target_gets_no_events_of_deleted_one(s3, hook):
    subscribe(s3, rule())
    put(s3, "sent")
    deliver_to_target("hook")
    put(s3, "discarded")
    with pytest.raises(BadTarget, match="photos"):
        targets.delete("hook", author="")
    subscribe(s3)
    targets.delete("hook", author="")
    targets.save("hook", {"endpoint": hook.url}, author="")
    subscribe(s3, rule())
    put(s3, "new")
    assert delivered_keys(hook) == ["sent", "new"]


def test_read_that_cannot_be_queued_is_counted_as_dropped(s3, hook, monkeypatch):
    put(s3, "k")
    subscribe(s3, rule("hook", "s3:ObjectAccessed:*"))
    with monkeypatch.context() as patch:
        patch.setattr(commit, "run_in_background", lambda _: False)
        s3.head_object(**KEY)
    s3.head_object(**KEY)
    assert delivered_keys(hook) == ["k"]
    assert status.all_target_statuses()[0].dropped == 1

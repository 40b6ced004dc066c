"""Messages pass Amazon's parser, or have the fields that MinIO sends."""

import json

import pytest
from aws_lambda_powertools.utilities.parser.models import S3Model

from replication.log.writes import object_writes
from rs3gw.config import services as config
from rs3gw.notifications import targets
from rs3gw.notifications.core.event_filters import EVENTS
from rs3gw.notifications.core.event_messages import EventFacts, event_message
from rs3gw.notifications.core.target_settings import BadTarget
from rs3gw.notifications.delivery import deliver_to_target
from rs3gw.s3 import tasks
from rs3gw.storage import selectors
from tests.helpers.webhooks import rule, subscribe

KEY = {"Bucket": "photos", "Key": "a b/ü.txt"}
NAMES = sorted(set().union(*EVENTS.values()))
API = "/api/notification-targets/hook/"


def expire_everything(s3):
    expiry = {"Status": "Enabled", "Filter": {}, "Expiration": {"Date": "2020-01-01T00:00:00Z"}}
    s3.put_bucket_lifecycle_configuration(
        Bucket="photos", LifecycleConfiguration={"Rules": [expiry]}
    )
    tasks.expire_objects()


def delivered(hook):
    deliver_to_target("hook")
    return [json.loads(body) for _, body in hook.messages]


def test_events_of_clients_lifecycle_and_admin_pass_amazons_parser(s3, hook):
    subscribe(s3, rule("hook", *(f"s3:{name}" for name in NAMES)), SkipDestinationValidation=True)
    etag = s3.put_object(**KEY, Body=b"hello")["ETag"].strip('"')
    s3.put_object_tagging(**KEY, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    s3.delete_object_tagging(**KEY)
    s3.put_object_acl(**KEY, ACL="private")
    s3.head_object(**KEY)
    s3.get_object(**KEY)["Body"].read()
    expire_everything(s3)
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    upload = KEY | {"UploadId": s3.create_multipart_upload(**KEY)["UploadId"]}
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"")["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    version = s3.copy_object(**KEY, CopySource=KEY, MetadataDirective="REPLACE")["VersionId"]
    expire_everything(s3)
    s3.delete_object(**KEY, VersionId=version)
    # As the admin deletes.
    object_writes.delete_object(bucket=selectors.get_bucket("photos"), key=KEY["Key"])
    records = {
        record.eventName: record
        for message in delivered(hook)
        for record in S3Model.model_validate(message).Records
    }
    # Tests of storage classes, copies and real nodes parse the others.
    assert set(NAMES) - records.keys() == {"LifecycleTransition", "ObjectCreated:Post"}
    for name in ("ObjectTagging:Put", "ObjectTagging:Delete", "ObjectAcl:Put"):
        assert (records[name].s3.object.size, records[name].s3.object.eTag) == (5, etag)
    for name in ("LifecycleExpiration:Delete", "ObjectRemoved:DeleteMarkerCreated"):
        assert records[name].requestParameters.sourceIPAddress == "s3.amazonaws.com"


@pytest.mark.parametrize("address", ["", "::1", "fe80::1%eth0"])
def test_events_queued_by_an_earlier_release_pass_amazons_parser(address):
    for name in NAMES:
        stored = [name, "root", "rs3gw", address, "photos", "k", "null", None, None, 1, 1, "", "n"]
        message = event_message(
            EventFacts.from_text(json.dumps(stored)), "1", target="t", region="r"
        )
        S3Model.model_validate_json(message.body)


def test_minio_format_has_minios_fields_and_no_test_event(s3, hook):
    targets.save("hook", {"message_format": "minio"}, author="")
    subscribe(s3, rule())
    headers = {"ContentType": "text/plain", "CacheControl": "no-cache"}
    etag = s3.put_object(**KEY, Body=b"x", Metadata={"my-color": "red"}, **headers)["ETag"]
    s3.put_object_tagging(**KEY, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    expire_everything(s3)
    messages = delivered(hook)
    assert [(one["EventName"], one["Key"]) for one in messages] == [
        (f"s3:{name}", "photos/a b/ü.txt")
        for name in ("ObjectCreated:Put", "ObjectCreated:PutTagging", "ObjectRemoved:Delete")
    ]
    put, tagged, expired = (record["s3"]["object"] for record in hook.records)
    assert int(put.pop("sequencer"), 16) < int(tagged.pop("sequencer"), 16) < 2**63
    assert put == tagged
    assert put == {
        "key": "a+b%2F%C3%BC.txt",
        "size": 1,
        "eTag": etag.strip('"'),
        "contentType": "text/plain",
        "userMetadata": {
            "X-Amz-Meta-My-Color": "red",
            "cache-control": "no-cache",
            "content-type": "text/plain",
        },
    }
    assert expired.keys() == {"key", "sequencer"}
    record = hook.records[0]
    assert (record["eventSource"], record["eventName"]) == ("minio:s3", "s3:ObjectCreated:Put")
    assert record["source"]["userAgent"].startswith("Boto3/")


def test_webhook_token_is_sent_never_revealed_and_removable(hook, admin_client):
    def header_after(**fields):
        answer = admin_client.put(API, fields, "application/json")
        assert answer.status_code == 200
        assert "sesame" not in f"{answer.json()} {targets.TARGETS.read('hook')}"
        targets.send_test(targets.get("hook"))
        header = hook.messages[-1][0]["Authorization"]
        assert answer.json()["has_token"] == bool(header)
        return header

    assert header_after(token="sesame") == "Bearer sesame"
    assert header_after(message_format="minio") == "Bearer sesame"
    assert header_after(token="Basic sesame") == "Basic sesame"
    assert header_after(has_token=False) is None


def test_configuration_file_sets_format_and_token(hook):
    fields = {"endpoint": hook.url, "secret_from_env": "KEY", "token_from_env": "TOKEN"}
    plan = config.plan({"notification_targets": {"web": fields | {"message_format": "minio"}}})
    config.apply(plan, secret_of={"KEY": "k" * 16, "TOKEN": "sesame"}.get, author="")
    targets.send_test(targets.get("web"))
    assert hook.messages[-1][0]["Authorization"] == "Bearer sesame"
    assert config.export()["notification_targets"]["web"]["message_format"] == "minio"
    assert config.plan({"notification_targets": {"web": fields}}).changes == ()


def test_invalid_format_or_token_is_refused(hook):
    for problem, fields in [
        ("one of the formats", {"message_format": "kafka"}),
        ("Only Redis", {"message_format": "minio_access"}),
        ("printable", {"token": "a\r\nHost: b"}),
        ("Only webhooks", {"endpoint": "redis://127.0.0.1:9", "topic": "s3", "token": "a"}),
    ]:
        with pytest.raises(BadTarget, match=problem):
            targets.save("hook", fields, author="")

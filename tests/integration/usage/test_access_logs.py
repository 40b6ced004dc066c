"""The lines of server access logs."""

import io
import json
import re
from collections import namedtuple

import pytest
from botocore.exceptions import ClientError
from django.test import RequestFactory

from rs3gw.s3 import traffic
from rs3gw.s3.views import endpoint
from rs3gw.usage import spool
from tests.integration.s3.in_process import client_of_views

Line = namedtuple(
    "Line",
    "owner bucket time address requester request_id operation key uri status error sent size "
    "total_ms turnaround_ms referrer agent version node signature cipher authentication host "
    "tls access_point acl_required",
)
FIELD = re.compile(r'\[[^]]*]|"[^"]*"|\S+')


@pytest.fixture
def s3(api, bucket):
    """A client; `photos` has a log and the object `a b`, and `plain` has no log."""
    client = client_of_views()
    for name in ("logs", "plain"):
        client.create_bucket(Bucket=name)
    client.put_object(Bucket="photos", Key="a b", Body=b"0123456789")
    status = {"LoggingEnabled": {"TargetBucket": "logs", "TargetPrefix": ""}}
    client.put_bucket_logging(Bucket="photos", BucketLoggingStatus=status)
    forget_lines()
    return client


def forget_lines():
    spool.flush()
    with spool.consume(spool.ACCESS_LOGS):
        pass


def logged(s3, *names):
    spool.flush()
    traffic.deliver_logs()
    stored = s3.list_objects_v2(Bucket="logs").get("Contents", [])
    bodies = [s3.get_object(Bucket="logs", Key=one["Key"])["Body"].read() for one in stored]
    lines = [Line(*FIELD.findall(line)) for line in b"".join(bodies).decode().splitlines()]
    return [" ".join(getattr(line, name) for name in names) for line in lines]


def put_policy(s3, effect, action, key):
    statement = {"Effect": effect, "Principal": "*", "Action": action}
    statement["Resource"] = f"arn:aws:s3:::photos/{key}"
    policy = {"Version": "2012-10-17", "Statement": [statement]}
    s3.put_bucket_policy(Bucket="photos", Policy=json.dumps(policy))
    forget_lines()


@pytest.mark.parametrize("is_quiet", [False, True])
def test_batch_delete_logs_each_key_with_its_own_outcome(s3, is_quiet):
    put_policy(s3, "Deny", "s3:DeleteObject", "kept")
    keys = [{"Key": "a b"}, {"Key": "kept"}, {"Key": "c\nd", "VersionId": "null"}]
    s3.delete_objects(Bucket="photos", Delete={"Objects": keys, "Quiet": is_quiet})
    assert logged(s3, "operation", "key", "status", "error", "version") == [
        "BATCH.DELETE.OBJECT a%20b 204 - -",
        "BATCH.DELETE.OBJECT kept 403 AccessDenied -",
        "BATCH.DELETE.OBJECT c%0Ad 204 - null",
        "REST.POST.MULTI_OBJECT_DELETE - 200 - -",
    ]
    assert len(set(logged(s3, "request_id", "requester"))) == 1
    assert logged(s3, "uri", "sent", "total_ms", "referrer", "agent")[0] == "- - - - -"


def test_copy_requests_appear_in_access_log_of_source_bucket(s3):
    s3.copy_object(Bucket="plain", Key="x", CopySource="photos/a b")
    upload = s3.create_multipart_upload(Bucket="plain", Key="y")["UploadId"]
    s3.upload_part_copy(
        Bucket="plain", Key="y", UploadId=upload, PartNumber=1, CopySource="photos/a b"
    )
    s3.copy_object(Bucket="photos", Key="back", CopySource="plain/x")
    s3.copy_object(Bucket="photos", Key="twin", CopySource="photos/back")
    assert logged(s3, "bucket", "operation", "key", "status", "size") == [
        "photos REST.COPY.OBJECT_GET a%20b 200 10",
        "photos REST.COPY.PART_GET a%20b 200 10",
        "photos REST.COPY.OBJECT back 200 10",
        "photos REST.COPY.OBJECT_GET back 200 10",
        "photos REST.COPY.OBJECT twin 200 10",
    ]


def test_denied_or_missing_copy_source_is_logged_with_its_error(s3):
    put_policy(s3, "Deny", "s3:GetObject", "a b")
    for key in ("a b", "missing"):
        with pytest.raises(ClientError):
            s3.copy_object(Bucket="plain", Key="x", CopySource=f"photos/{key}")
    assert logged(s3, "operation", "key", "status", "error") == [
        "REST.COPY.OBJECT_GET a%20b 403 AccessDenied",
        "REST.COPY.OBJECT_GET missing 404 NoSuchKey",
    ]


def test_logged_size_is_the_whole_object_size(s3):
    s3.get_object(Bucket="photos", Key="a b", Range="bytes=0-3")
    s3.get_object(Bucket="photos", Key="a b", PartNumber=1)
    s3.head_object(Bucket="photos", Key="a b")
    s3.put_object(Bucket="photos", Key="empty")
    s3.put_object_tagging(Bucket="photos", Key="a b", Tagging={"TagSet": []})
    named = {"Bucket": "photos", "Key": "big"}
    named["UploadId"] = s3.create_multipart_upload(**named)["UploadId"]
    etag = s3.upload_part(**named, PartNumber=1, Body=b"123")["ETag"]
    parts = {"Parts": [{"PartNumber": 1, "ETag": etag}]}
    s3.complete_multipart_upload(**named, MultipartUpload=parts)
    assert logged(s3, "operation", "size") == [
        "REST.GET.OBJECT 10",
        "REST.GET.OBJECT 10",
        "REST.HEAD.OBJECT 10",
        "REST.PUT.OBJECT 0",
        "REST.PUT.OBJECT_TAGGING -",
        "REST.POST.UPLOADS -",
        "REST.PUT.PART 3",
        "REST.POST.UPLOAD 3",
    ]
    assert logged(s3, "sent")[:3] == ["4", "10", "-"]


def test_preflight_and_form_upload_are_logged_with_their_keys(s3):
    asking = {"Origin": "https://app.test", "Access-Control-Request-Method": "PUT"}
    endpoint(RequestFactory().options("/photos/new", headers=asking))
    fields = s3.generate_presigned_post("photos", "new")["fields"]
    form = RequestFactory().post("/photos", {**fields, "file": io.BytesIO(b"12345")})
    form.META["wsgi.input"] = io.BytesIO(form.body)
    endpoint(form)
    assert logged(s3, "operation", "key", "status", "size") == [
        "REST.OPTIONS.PREFLIGHT new 403 -",
        "REST.POST.OBJECT new 204 5",
    ]


def test_lines_beyond_the_memory_limit_are_dropped_with_a_warning(s3, monkeypatch, caplog):
    monkeypatch.setattr(spool, "BUFFER_BYTES_MAX", 2000)
    s3.delete_objects(Bucket="photos", Delete={"Objects": [{"Key": str(n)} for n in range(50)]})
    assert logged(s3, "operation") == ["REST.POST.MULTI_OBJECT_DELETE"]
    assert "50 access log lines were dropped" in caplog.text

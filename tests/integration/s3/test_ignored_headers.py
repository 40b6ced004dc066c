"""Unknown headers are ignored or refused by the same rule, in whatever way they arrive."""

import hashlib

import boto3
import pytest
import requests
from botocore.config import Config

from tests.integration.s3.node_process import ACCESS_KEY, METRICS_TOKEN, SECRET_KEY
from tests.integration.s3.signing import Chunks, Signed, send

BODY = b"new"


def as_header(node, s3, bucket, name):
    return send(node, Signed(f"/{bucket}/k", headers={name: "1"}).sign(), BODY).status


def in_url_v4(node, s3, bucket, name):
    return send(node, Signed(f"/{bucket}/k", query={name: "1"}, expires="60").sign(), BODY).status


def in_url_v2(node, s3, bucket, name):
    client = boto3.client(
        "s3",
        "us-east-1",
        endpoint_url=node.url,
        aws_access_key_id=ACCESS_KEY,
        aws_secret_access_key=SECRET_KEY,
        config=Config(signature_version="s3"),
    )
    client.meta.events.register(
        "before-sign.s3", lambda request, **_: request.headers.add_header(name, "1")
    )
    url = client.generate_presigned_url("put_object", {"Bucket": bucket, "Key": "k"})
    assert f"{name}=1" in url
    return requests.put(url, data=BODY, timeout=20).status_code


def in_form(node, s3, bucket, name):
    fields = {name: "1", "success_action_status": "200"}
    conditions = [{field: value} for field, value in fields.items()]
    form = s3.generate_presigned_post(bucket, "k", Fields=fields, Conditions=conditions)
    return requests.post(form["url"], form["fields"], files={"file": BODY}, timeout=20).status_code


def as_trailer(node, s3, bucket, name):
    headers = {"x-amz-decoded-content-length": str(len(BODY)), "x-amz-trailer": name}
    request = Signed(f"/{bucket}/k", headers=headers, payload="STREAMING-UNSIGNED-PAYLOAD-TRAILER")
    return send(node, request.sign(), Chunks().body(BODY, 100, [(name, "1")])).status


WAYS = [as_header, in_url_v4, in_url_v2, in_form, as_trailer]


def count_of(node, label):
    headers = {"Authorization": f"Bearer {METRICS_TOKEN}"}
    answer = requests.get(f"{node.url}/metrics", headers=headers, timeout=20)
    answer.raise_for_status()
    start = f'rs3gw_s3_ignored_headers_total{{header="{label}"}} '
    return sum(float(li.split()[1]) for li in answer.text.splitlines() if li.startswith(start))


def times_logged(node, name):
    return (node.directory / "web.log").read_text().count(f"ignoring an unknown header: {name}")


@pytest.mark.parametrize("way", WAYS)
def test_unknown_header_is_ignored_counted_and_logged_once(node, s3, bucket, way):
    name = "x-amz-" + way.__name__.replace("_", "-")
    assert [way(node, s3, bucket, name) for _ in range(4)] == [200] * 4
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == BODY
    assert (count_of(node, name), times_logged(node, name)) == (4, 1)


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("name", ["x-amz-object-lock-newest", "x-amz-rename-source"])
def test_unsupported_amz_header_returns_501_and_stores_nothing(node, s3, bucket, way, name):
    assert way(node, s3, bucket, name) == 501
    assert "Contents" not in s3.list_objects_v2(Bucket=bucket)


def test_unknown_headers_are_counted_on_get_and_sts_requests(node, bucket):
    headers = {"x-amz-on-reads": "1"}
    assert send(node, Signed(f"/{bucket}", "GET", headers).sign()).status == 200
    form = b"Action=GetCallerIdentity&Version=2011-06-15"
    headers |= {"content-type": "application/x-www-form-urlencoded"}
    request = Signed("/", "POST", headers, payload=hashlib.sha256(form).hexdigest(), service="sts")
    assert send(node, request.sign(), form).status == 200
    assert count_of(node, "x-amz-on-reads") == 2


def test_denied_request_does_not_log_unknown_header(node, bucket):
    answer = requests.put(f"{node.url}/{bucket}/k", headers={"x-amz-stranger": "1"}, timeout=20)
    assert (answer.status_code, times_logged(node, "x-amz-stranger")) == (403, 0)


def test_overlong_header_name_is_counted_as_other(node, s3, bucket):
    before = count_of(node, "other")
    assert as_header(node, s3, bucket, "x-amz-" + "n" * 100) == 200
    assert count_of(node, "other") == before + 1

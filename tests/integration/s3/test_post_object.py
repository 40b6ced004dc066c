"""Browser forms against a real node."""

import base64
import hashlib
import hmac
import json
import select
import socket
import uuid
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from xml.etree import ElementTree

import pytest
import requests
from botocore.exceptions import ClientError

from tests.integration.s3.node_process import ACCESS_KEY, SECRET_KEY

# A quarter of the requests that a node runs at once, by its defaults.
# Seven in each of the two web processes; how connections spread over them is open.
SLOW_FORMS = 70
BODY = b"posted \x00\xff\r\n--bytes"


def post(url, fields, body=BODY, filename="f.bin"):
    return requests.post(
        url, data=fields, files={"file": (filename, body)}, timeout=10, allow_redirects=False
    )


def v2_form(bucket, *conditions, minutes=5, secret=SECRET_KEY, **fields):
    """Return the fields of a form with Signature Version 2."""
    until = datetime.now(UTC) + timedelta(minutes=minutes)
    document = {
        "expiration": until.strftime("%Y-%m-%dT%H:%M:%SZ"),
        "conditions": [{"bucket": bucket}, ["starts-with", "$key", ""], *conditions],
    }
    policy = base64.b64encode(json.dumps(document).encode())
    signature = hmac.new(secret.encode(), policy, hashlib.sha1).digest()
    return {
        "key": "posted",
        **fields,
        "AWSAccessKeyId": ACCESS_KEY,
        "policy": policy.decode(),
        "signature": base64.b64encode(signature).decode(),
    }


def is_stored(s3, bucket, key="posted"):
    try:
        return s3.get_object(Bucket=bucket, Key=key)["Body"].read() == BODY
    except ClientError:
        return False


def test_boto3_presigned_post_stores_object(s3, bucket):
    made = s3.generate_presigned_post(
        bucket,
        "dir/${filename}",
        Fields={"x-amz-meta-color": "blå", "Content-Type": "text/x", "acl": "private"},
        Conditions=[
            {"x-amz-meta-color": "blå"},
            {"Content-Type": "text/x"},
            {"acl": "private"},
            ["content-length-range", 1, 1000],
        ],
    )
    answer = post(made["url"], made["fields"])
    assert answer.status_code == 204, answer.text
    found = s3.get_object(Bucket=bucket, Key="dir/f.bin")
    assert found["Body"].read() == BODY
    assert found["ContentType"] == "text/x"
    assert answer.headers["ETag"] == found["ETag"]


def test_signature_v2_form_stores_object(node, s3, bucket):
    answer = post(f"{node.url}/{bucket}", v2_form(bucket))
    assert answer.status_code == 204, answer.text
    assert is_stored(s3, bucket)


@pytest.mark.parametrize(
    ("change", "code"),
    [
        ({"signature": "AAAA"}, "SignatureDoesNotMatch"),
        ({"AWSAccessKeyId": "NOBODY"}, "InvalidAccessKeyId"),
        ({"x-amz-meta-extra": "1"}, "AccessDenied"),
        ({"key": ""}, "InvalidArgument"),
        ({"policy": "e30="}, "SignatureDoesNotMatch"),
        ({"signature": "é"}, "SignatureDoesNotMatch"),
        ({"AWSAccessKeyId": ""}, "InvalidAccessKeyId"),
        ({"AWSAccessKeyId": "a\x00é"}, "InvalidAccessKeyId"),
        ({"policy": None}, "InvalidArgument"),
        ({"signature": None}, "InvalidArgument"),
    ],
)
def test_tampered_v2_form_stores_nothing(node, s3, bucket, change, code):
    answer = post(f"{node.url}/{bucket}", v2_form(bucket) | change)
    assert f"<Code>{code}</Code>" in answer.text
    assert "Contents" not in s3.list_objects_v2(Bucket=bucket)


def v4_form(s3, bucket, **fields):
    """Return the URL and the fields of a form in version 4 of the signature."""
    conditions = [{name: value} for name, value in fields.items()]
    made = s3.generate_presigned_post(bucket, "posted", Fields=fields, Conditions=conditions)
    return made["url"], made["fields"]


@pytest.mark.parametrize(
    ("change", "code"),
    [
        ({"x-amz-signature": "0" * 64}, "SignatureDoesNotMatch"),
        ({"x-amz-signature": "é"}, "InvalidArgument"),
        ({"x-amz-signature": None}, "InvalidArgument"),
        ({"x-amz-algorithm": "AWS4-HMAC-SHA512"}, "InvalidArgument"),
        ({"x-amz-credential": f"{ACCESS_KEY}/20200101/us-east-1/s3/aws4_request"}, "Signature"),
        ({"x-amz-credential": f"{ACCESS_KEY}/20200101/mars/s3/aws4_request"}, "Authorization"),
        ({"x-amz-credential": "\x00"}, "Authorization"),
        ({"x-amz-date": "20200101T000000Z"}, "AccessDenied"),
        ({"key": "other"}, "AccessDenied"),
        ({"policy": "e30="}, "SignatureDoesNotMatch"),
        ({"content-type": "text/html"}, "AccessDenied"),
    ],
)
def test_tampered_v4_form_stores_nothing(s3, bucket, change, code):
    url, fields = v4_form(s3, bucket, acl="private")
    assert post(url, fields | change).status_code in (400, 403)
    assert f"<Code>{code}" in post(url, fields | change).text
    assert "Contents" not in s3.list_objects_v2(Bucket=bucket)
    assert post(url, fields).status_code == 204


def test_policy_checks_key_after_filename_substitution(node, s3, bucket):
    fields = v2_form(bucket, ["starts-with", "$key", "f."], key="${filename}")
    assert post(f"{node.url}/{bucket}", fields).status_code == 204
    assert is_stored(s3, bucket, "f.bin")
    assert post(f"{node.url}/{bucket}", fields, filename="g.bin").status_code == 403


def test_content_type_of_file_part_is_ignored(s3, bucket):
    url, fields = v4_form(s3, bucket)
    part = {"file": ("x.html", BODY, "text/html")}
    assert requests.post(url, data=fields, files=part, timeout=10).status_code == 204
    assert s3.head_object(Bucket=bucket, Key="posted")["ContentType"] == "binary/octet-stream"


def test_field_with_invalid_header_name_is_refused(node, s3, bucket):
    s3.put_bucket_acl(Bucket=bucket, ACL="public-read-write")
    for name in ("x-amz-meta-a b", "x-amz-meta-é", "x-amz-meta-a:b", "x-amz-meta-" + "a" * 300):
        answer = post(f"{node.url}/{bucket}", {"key": "posted", name: "1"})
        assert answer.status_code == 400, name
    assert "Contents" not in s3.list_objects_v2(Bucket=bucket)


@pytest.mark.parametrize("target", ["http://[bad", "javascript:alert(1)", "/x", "https://", ""])
def test_invalid_redirect_url_is_ignored(node, s3, bucket, target):
    condition = ["starts-with", "$success_action_redirect", ""]
    form = v2_form(bucket, condition, success_action_redirect=target)
    assert post(f"{node.url}/{bucket}", form).status_code == 204
    assert is_stored(s3, bucket)


def test_redirect_location_is_percent_encoded(node, s3, bucket):
    condition = ["starts-with", "$success_action_redirect", ""]
    form = v2_form(bucket, condition, success_action_redirect="http://h/ü\r\nX: y?a=1#end")
    location = post(f"{node.url}/{bucket}", form).headers["Location"]
    assert location.startswith("http://h/%C3%BC") and location.endswith("#end")
    assert "?a=1&bucket=" in location


def test_virtual_hosted_location_omits_bucket_from_path(node, s3, bucket):
    form = v2_form(bucket, {"success_action_status": "201"}, success_action_status="201")
    host = f"{bucket}.s3.localhost:{node.port}"
    answer = requests.post(
        node.url, data=form, files={"file": BODY}, headers={"Host": host}, timeout=10
    )
    assert answer.status_code == 201, answer.text
    root = ElementTree.fromstring(answer.content)
    assert root.tag == "PostResponse"
    assert [child.text for child in root[:3]] == [f"http://{host}/posted", bucket, "posted"]
    assert is_stored(s3, bucket)


def test_expired_form_is_refused(node, s3, bucket):
    answer = post(f"{node.url}/{bucket}", v2_form(bucket, minutes=-1))
    assert answer.status_code == 403 and not is_stored(s3, bucket)


@pytest.mark.parametrize(("low", "high", "status"), [(0, 5, 400), (100, 200, 400), (0, 50, 204)])
def test_content_length_range_is_enforced(node, s3, bucket, low, high, status):
    form = v2_form(bucket, ["content-length-range", low, high])
    assert post(f"{node.url}/{bucket}", form).status_code == status
    assert is_stored(s3, bucket) is (status == 204)


def test_success_action_fields_select_status_and_redirect(node, s3, bucket):
    any_status = ["starts-with", "$success_action_status", ""]
    form = v2_form(bucket, any_status, success_action_status="201")
    answer = post(f"{node.url}/{bucket}", form)
    assert answer.status_code == 201 and "<Key>posted</Key>" in answer.text
    form = v2_form(bucket, any_status, success_action_status="404")
    assert post(f"{node.url}/{bucket}", form).status_code == 204
    target = "https://127.0.0.1:9/done?x=1"
    condition = ["eq", "$success_action_redirect", target]
    form = v2_form(bucket, condition, success_action_redirect=target)
    answer = post(f"{node.url}/{bucket}", form)
    assert answer.status_code == 303
    assert answer.headers["Location"].startswith(f"{target}&bucket={bucket}&key=posted&etag=%22")


def test_form_without_policy_is_anonymous(node, s3, bucket):
    assert post(f"{node.url}/{bucket}", {"key": "posted"}).status_code == 403
    s3.put_bucket_acl(Bucket=bucket, ACL="public-read-write")
    assert post(f"{node.url}/{bucket}", {"key": "posted"}).status_code == 204
    assert is_stored(s3, bucket)


def test_tagging_and_checksum_fields_are_applied(node, s3, bucket):
    tags = "<Tagging><TagSet><Tag><Key>a</Key><Value>1</Value></Tag></TagSet></Tagging>"
    digest = base64.b64encode(hashlib.sha256(BODY).digest()).decode()
    conditions = (["starts-with", "$tagging", ""], ["starts-with", "$x-amz-checksum-sha256", ""])
    more = {"tagging": tags, "x-amz-checksum-sha256": digest}
    assert post(f"{node.url}/{bucket}", v2_form(bucket, *conditions, **more)).status_code == 204
    found = s3.get_object_tagging(Bucket=bucket, Key="posted")["TagSet"]
    assert found == [{"Key": "a", "Value": "1"}]
    more["x-amz-checksum-sha256"] = base64.b64encode(bytes(32)).decode()
    answer = post(f"{node.url}/{bucket}", v2_form(bucket, *conditions, **more))
    assert "<Code>BadDigest</Code>" in answer.text


def test_chunked_form_body_is_accepted(node, s3, bucket):
    boundary = uuid.uuid4().hex
    parts = [
        f'--{boundary}\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n'.encode()
        for name, value in v2_form(bucket).items()
    ]
    head = f'--{boundary}\r\nContent-Disposition: form-data; name="file"\r\n\r\n'.encode()
    body = [*parts, head, BODY, f"\r\n--{boundary}--\r\n".encode()]
    answer = requests.post(
        f"{node.url}/{bucket}",
        data=iter(body),
        headers={"Content-Type": f"multipart/form-data; boundary={boundary}"},
        timeout=10,
    )
    assert answer.status_code == 204, answer.text
    assert is_stored(s3, bucket)


def test_post_without_a_form_is_refused(node, bucket):
    answer = requests.post(f"{node.url}/{bucket}", data=b"x", timeout=10)
    assert answer.status_code == 412 and "<Code>PreconditionFailed</Code>" in answer.text


def test_slow_anonymous_forms_do_not_block_other_requests(node, s3, bucket):
    head = (
        f"POST /{bucket} HTTP/1.1\r\nHost: a\r\nContent-Length: 5000\r\n"
        "Content-Type: multipart/form-data; boundary=b\r\n\r\n--b\r\n"
    ).encode()
    with ExitStack() as stack:
        slow = []
        for _ in range(SLOW_FORMS):
            slow.append(socket.create_connection(("127.0.0.1", node.port), timeout=20))
            stack.enter_context(slow[-1]).sendall(head)
        s3.put_object(Bucket=bucket, Key="k", Body=b"x")
        assert not select.select(slow, [], [], 0)[0]

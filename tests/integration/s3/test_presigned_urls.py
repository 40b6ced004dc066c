"""Presigned URLs as clients create them by default, and tampering with them."""

import base64
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path
from urllib.parse import urlsplit

import boto3
import pytest
import requests
from botocore.config import Config
from django.test import RequestFactory

from rs3gw.common import identity
from rs3gw.s3.views import endpoint
from tests.integration.s3.node_process import ACCESS_KEY, SECRET_KEY
from tests.integration.s3.signing import Signed, send

# Whatever a path, a form or a shell could take for something else.
ODD_KEY = "a b//ü+~(1)?&=%41/;'.txt"
BODY = b"for anybody with the address"
MD5 = base64.b64encode(hashlib.md5(BODY).digest()).decode()


def client(node, **config):
    """Return a client that signs as boto3 does by default."""
    return boto3.client(
        "s3",
        endpoint_url=node.url,
        aws_access_key_id=ACCESS_KEY,
        aws_secret_access_key=SECRET_KEY,
        region_name="us-east-1",
        config=Config(**config),
    )


@pytest.fixture(params=["path", "virtual"])
def signer(node, bucket, request):
    """Return a function that makes a URL, and one that uses it, in either style of addresses."""
    domain = f"s3.localhost:{node.port}"
    is_virtual = request.param == "virtual"
    s3 = client(node, s3={"addressing_style": request.param})
    if is_virtual:
        s3 = boto3.client(
            "s3",
            endpoint_url=f"http://{domain}",
            aws_access_key_id=ACCESS_KEY,
            aws_secret_access_key=SECRET_KEY,
            region_name="us-east-1",
            config=Config(s3={"addressing_style": "virtual"}),
        )

    def sign(operation, expires=60, **parameters):
        url = s3.generate_presigned_url(
            operation, Params={"Bucket": bucket, **parameters}, ExpiresIn=expires
        )
        assert "AWSAccessKeyId=" in url, "the client signs with another version by default"
        return url

    def use(method, url, headers=None, **options):
        host = urlsplit(url).netloc
        assert not is_virtual or host == f"{bucket}.{domain}"
        url = url.replace(f"http://{host}", node.url)
        headers = {"Host": host, **(headers or {})}
        return requests.request(method, url, headers=headers, timeout=20, **options)

    return sign, use


def code_of(answer):
    found = re.search("<Code>(.*?)</Code>", answer.text)
    return answer.status_code, found[1] if found else ""


def test_presigned_get_applies_response_header_overrides(s3, bucket, signer):
    sign, use = signer
    s3.put_object(Bucket=bucket, Key=ODD_KEY, Body=BODY)
    wanted = {"ResponseContentType": "text/x; a=1+1", "ResponseCacheControl": "no-store"}
    answer = use("GET", sign("get_object", Key=ODD_KEY, **wanted))
    assert answer.content == BODY
    assert answer.headers["Content-Type"] == "text/x; a=1+1"
    assert answer.headers["Cache-Control"] == "no-store"
    assert use("HEAD", sign("head_object", Key=ODD_KEY)).status_code == 200
    assert ODD_KEY.encode()[-4:] in use("GET", sign("list_objects_v2")).content
    assert use("DELETE", sign("delete_object", Key=ODD_KEY)).status_code == 204
    assert use("GET", sign("get_object", Key=ODD_KEY)).status_code == 404


def test_presigned_put_applies_signed_headers(s3, bucket, signer):
    sign, use = signer
    asked = {"ContentType": "text/x", "Metadata": {"a": "b c"}, "Tagging": "x=1"}
    url = sign("put_object", Key="k", ContentMD5=MD5, ACL="public-read", **asked)
    assert use("PUT", url, data=BODY).status_code == 200
    found = s3.head_object(Bucket=bucket, Key="k")
    assert (found["ContentType"], found["Metadata"]) == ("text/x", {"a": "b c"})
    assert found["ResponseMetadata"]["HTTPHeaders"]["x-amz-tagging-count"] == "1"
    assert len(s3.get_object_acl(Bucket=bucket, Key="k")["Grants"]) == 2
    same = {"Content-Type": "text/x", "x-amz-meta-a": "b c"}
    assert use("PUT", url, headers=same, data=BODY).status_code == 200
    assert code_of(use("PUT", url, data=BODY + b"!")) == (400, "BadDigest")
    other = {"Content-Type": "text/html"}
    refused = use("PUT", url, headers=other, data=BODY)
    assert code_of(refused) == (403, "SignatureDoesNotMatch")
    assert "<StringToSign>PUT\n" in refused.text


def test_presigned_put_enforces_checksum_of_empty_body(signer):
    sign, use = signer
    url = sign("put_object", Key="k", ChecksumCRC32="AAAAAA==")
    assert code_of(use("PUT", url, data=BODY)) == (400, "BadDigest")
    assert use("PUT", url, data=b"").status_code == 200


def test_presigned_url_copies_and_uploads_parts(s3, bucket, signer):
    sign, use = signer
    s3.put_object(Bucket=bucket, Key="k", Body=BODY)
    url = sign("copy_object", Key="copy", CopySource={"Bucket": bucket, "Key": "k"})
    assert "CopyObjectResult" in use("PUT", url).text
    assert s3.get_object(Bucket=bucket, Key="copy")["Body"].read() == BODY
    named = {"Key": "m", "UploadId": s3.create_multipart_upload(Bucket=bucket, Key="m")["UploadId"]}
    assert use("PUT", sign("upload_part", PartNumber=1, **named), data=BODY).status_code == 200
    assert use("DELETE", sign("abort_multipart_upload", **named)).status_code == 204


@pytest.mark.parametrize(
    ("change", "code"),
    [
        (lambda url: url.replace("/k?", "/other?"), "SignatureDoesNotMatch"),
        (lambda url: url.replace("Expires=1", "Expires=2"), "SignatureDoesNotMatch"),
        (lambda url: url.replace("Signature=", "Signature=A"), "SignatureDoesNotMatch"),
        (lambda url: url.replace("no-store", "public"), "SignatureDoesNotMatch"),
        (lambda url: url + "&tagging", "SignatureDoesNotMatch"),
        (lambda url: url + "&versionId=null", "SignatureDoesNotMatch"),
        (lambda url: url + "&x-amz-acl=private", "SignatureDoesNotMatch"),
        (lambda url: url + "&content-type=text/html", "SignatureDoesNotMatch"),
        (lambda url: url + "&attributes", "InvalidRequest"),
        (lambda url: url.replace(ACCESS_KEY, "NOBODY"), "InvalidAccessKeyId"),
        (lambda url: re.sub("&Signature=[^&]*", "", url), "AccessDenied"),
        (lambda url: re.sub("Expires=[0-9]*", "Expires=soon", url), "AccessDenied"),
        (lambda url: url + "&X-Amz-Signature=" + "0" * 64, "InvalidArgument"),
    ],
)
def test_tampered_presigned_url_is_refused(s3, bucket, signer, change, code):
    sign, use = signer
    s3.put_object(Bucket=bucket, Key="k", Body=BODY)
    url = sign("get_object", Key="k", ResponseCacheControl="no-store")
    answer = use("GET", change(url))
    assert code_of(answer) == (
        400 if code.startswith("Invalid") and "Key" not in code else 403,
        code,
    )
    assert BODY not in answer.content
    assert use("PUT", sign("get_object", Key="k"), data=b"other").status_code == 403
    assert use("GET", url).content == BODY


def test_expired_presigned_url_is_refused(s3, bucket, signer):
    sign, use = signer
    s3.put_object(Bucket=bucket, Key="k", Body=BODY)
    answer = use("GET", sign("get_object", expires=-1, Key="k"))
    assert code_of(answer) == (403, "AccessDenied")
    assert "<Message>Request has expired</Message><Expires>" in answer.text
    assert "<ServerTime>" in answer.text


def test_subresource_not_signed_by_v2_requires_v4(s3, bucket, signer):
    sign, use = signer
    s3.put_object(Bucket=bucket, Key="k", Body=BODY)
    answer = use("GET", sign("get_object_retention", Key="k"))
    assert code_of(answer) == (400, "InvalidRequest") and "s3v4" in answer.text


def test_bucket_policy_can_deny_signature_v2(node, s3, bucket, signer):
    sign, use = signer
    s3.put_object(Bucket=bucket, Key="k", Body=BODY)
    statement = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:GetObject",
        "Resource": f"arn:aws:s3:::{bucket}/*",
        "Condition": {"StringEquals": {"s3:signatureversion": "AWS"}},
    }
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [statement]}))
    assert code_of(use("GET", sign("get_object", Key="k"))) == (403, "AccessDenied")
    newer = client(node, signature_version="s3v4", s3={"addressing_style": "path"})
    url = newer.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "k"})
    assert requests.get(url, timeout=20).content == BODY


def test_empty_authorization_header_is_ignored(s3, bucket, signer):
    sign, use = signer
    s3.put_object(Bucket=bucket, Key="k", Body=BODY)
    url = sign("get_object", Key="k")
    assert use("GET", url, headers={"Authorization": ""}).content == BODY
    other = use("GET", url, headers={"Authorization": "AWS4-HMAC-SHA256 Credential=x"})
    assert code_of(other) == (400, "InvalidArgument")


def _program(name):
    beside = Path(sys.executable).parent / name
    found = str(beside) if beside.exists() else shutil.which(name)
    assert found, f"{name} is not installed: run `make setup apt`"
    return found


def test_aws_cli_presign_works_with_default_settings(node, s3, bucket, tmp_path):
    s3.put_object(Bucket=bucket, Key="a b", Body=BODY)
    env = {name: text for name, text in os.environ.items() if not name.startswith("AWS_")} | {
        "AWS_ACCESS_KEY_ID": ACCESS_KEY,
        "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_CONFIG_FILE": str(tmp_path / "none"),
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    command = [_program("aws"), "--endpoint-url", node.url, "s3", "presign", f"s3://{bucket}/a b"]
    done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=60, check=True)
    assert requests.get(done.stdout.strip(), timeout=20).content == BODY


@pytest.mark.django_db
def test_signature_v2_urls_can_be_disabled(settings, tmp_path):
    settings.RS3GW_DATA_DIR = tmp_path
    identity.ensure()
    target = f"/b/k?AWSAccessKeyId=AK&Signature=c2ln&Expires={int(time.time()) + 60}"
    settings.RS3GW_SIGNATURE_V2_URLS = False
    refused = endpoint(RequestFactory().get(target, RAW_URI=target))
    assert refused.status_code == 400
    assert b"switched off" in refused.content and b"s3v4" in refused.content
    settings.RS3GW_SIGNATURE_V2_URLS = True
    assert b"InvalidAccessKeyId" in endpoint(RequestFactory().get(target, RAW_URI=target)).content


def test_v4_query_parameters_are_applied_as_headers(node, s3, bucket):
    asked = {"x-amz-meta-a": "b c", "x-amz-acl": "public-read"}
    # The AWS SDK for JavaScript signs the checksum of nothing when it does not know the body.
    of_nothing = {"x-amz-checksum-crc32": "AAAAAA==", "x-amz-sdk-checksum-algorithm": "CRC32"}
    request = Signed(f"/{bucket}/k", expires="60", query=asked | of_nothing).sign()
    assert send(node, request, BODY).status == 200
    assert s3.head_object(Bucket=bucket, Key="k")["Metadata"] == {"a": "b c"}
    assert len(s3.get_object_acl(Bucket=bucket, Key="k")["Grants"]) == 2
    source = {"x-amz-copy-source": f"/{bucket}/k"}
    copying = Signed(f"/{bucket}/copy", expires="60", query=source).sign()
    assert b"CopyObjectResult" in send(node, copying, b"").body
    assert s3.get_object(Bucket=bucket, Key="copy")["Body"].read() == BODY
    wrong = {"x-amz-checksum-crc32": "AAAAAQ=="}
    refused = Signed(f"/{bucket}/k", expires="60", query=wrong).sign()
    assert send(node, refused, BODY).code == "BadDigest"

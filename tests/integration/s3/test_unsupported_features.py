"""Features are implemented or refused: a new Amazon feature never becomes a plain write."""

import base64
import hashlib
import re

import pytest
from botocore.exceptions import ClientError

from tests.integration.s3.signing import Signed, send
from tests.property.fuzz import documents

BODY = b"line1\n"


def refusal(call, **arguments):
    with pytest.raises(ClientError) as caught:
        call(**arguments)
    return caught.value.response["Error"]


@pytest.fixture
def key(s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=BODY, Metadata={"a": "b"})
    yield "k"
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == BODY


def test_append_returns_not_implemented(s3, bucket, key):
    error = refusal(s3.put_object, Bucket=bucket, Key=key, Body=b"line2", WriteOffsetBytes=6)
    assert (error["Code"], error["Header"]) == ("NotImplemented", "x-amz-write-offset-bytes")


def test_object_lock_event_hold_is_refused_unless_off(s3, bucket, key):
    names = {"Bucket": bucket, "Key": "held", "Body": b"x"}
    assert refusal(s3.put_object, ObjectLockEventHold="ON", **names)["Code"] == "NotImplemented"
    s3.put_object(ObjectLockEventHold="OFF", **names)


@pytest.mark.parametrize(
    ("method", "headers"),
    [
        ("PUT", {"x-amz-rename-source": "/{bucket}/other"}),
        ("PUT", {"x-amz-checksum-newest": "1"}),
        ("PUT", {"content-range": "bytes 0-2/6"}),
        ("PUT", {"content-range": "bytes 3-5/6"}),
        ("PUT", {"if-unmodified-since": "Wed, 12 Aug 2026 10:00:00 GMT"}),
        ("PUT", {"x-amz-copy-source": "/{bucket}/k", "x-amz-copy-source-range": "bytes=0-1"}),
        ("DELETE", {"x-amz-if-match-newest": "1"}),
        ("DELETE", {"if-unmodified-since": "Wed, 12 Aug 2026 10:00:00 GMT"}),
    ],
)
def test_write_with_unsupported_amz_header_returns_501(node, bucket, key, method, headers):
    headers = {name: value.format(bucket=bucket) for name, value in headers.items()}
    answer = send(node, Signed(f"/{bucket}/{key}", method, headers).sign(), b"new")
    assert (answer.status, answer.code) == (501, "NotImplemented")
    assert answer.element("Header") in headers


def test_harmless_sdk_headers_are_accepted(node, s3, bucket):
    headers = {
        "x-amz-user-agent": "aws-sdk-js/3",
        "amz-sdk-request": "attempt=1",
        "amz-sdk-invocation-id": "1",
        "x-amzn-trace-id": "Root=1",
        "x-amz-request-payer": "requester",
        "x-amz-mfa": "serial 123456",
        "x-amz-meta-newest": "1",
    }
    answer = send(node, Signed(f"/{bucket}/new", headers=headers).sign(), b"new")
    assert answer.status == 200
    assert s3.head_object(Bucket=bucket, Key="new")["Metadata"] == {"newest": "1"}


def test_presigned_query_sets_metadata_tags_and_storage_class(node, s3, bucket):
    """As SDKs for JavaScript and Ruby write it: headers become parameters that are signed."""
    query = {
        "x-amz-meta-place": "Malmö",
        "x-amz-tagging": "a=b",
        "x-amz-storage-class": "STANDARD_IA",
        "x-amz-checksum-crc32": "AAAAAA==",
        "x-amz-sdk-checksum-algorithm": "CRC32",
        "x-id": "PutObject",
    }
    answer = send(node, Signed(f"/{bucket}/new", query=query, expires="60").sign(), b"new")
    assert answer.status == 200, answer.body
    found = s3.head_object(Bucket=bucket, Key="new")
    assert found["Metadata"] == {"place": "=?UTF-8?Q?Malm=C3=B6?="}
    assert found["StorageClass"] == "STANDARD_IA"
    assert s3.get_object_tagging(Bucket=bucket, Key="new")["TagSet"] == [{"Key": "a", "Value": "b"}]


@pytest.mark.parametrize(
    "query",
    [
        {"x-amz-write-offset-bytes": "6"},
        {"X-Amz-Grant-Newest": "id=a"},
        {"x-amz-checksum-crc32": "AAAAAQ=="},
    ],
)
def test_unsupported_or_wrong_presigned_parameter_is_refused(node, bucket, key, query):
    answer = send(node, Signed(f"/{bucket}/{key}", query=query, expires="60").sign(), b"new")
    assert answer.code in ("NotImplemented", "BadDigest")


def test_presigned_url_with_copy_source_copies_object(node, s3, bucket, key):
    query = {"x-amz-copy-source": f"/{bucket}/{key}"}
    answer = send(node, Signed(f"/{bucket}/copy", query=query, expires="60").sign())
    assert answer.status == 200, answer.body
    assert s3.get_object(Bucket=bucket, Key="copy")["Body"].read() == BODY


# --- buckets -------------------------------------------------------------------------------------


def test_recreating_bucket_with_different_settings_is_refused(s3, bucket):
    public = f"{bucket}-p"
    s3.create_bucket(Bucket=public, ACL="public-read")
    # The same again, and nothing in particular: as clients do before each upload.
    s3.create_bucket(Bucket=public, ACL="public-read")
    s3.create_bucket(Bucket=public)
    for asked in (
        {"ACL": "private"},
        {"ObjectLockEnabledForBucket": True},
        {"ObjectOwnership": "BucketOwnerPreferred"},
        {"CreateBucketConfiguration": {"Tags": [{"Key": "a", "Value": "b"}]}},
    ):
        assert refusal(s3.create_bucket, Bucket=public, **asked)["Code"] == (
            "BucketAlreadyOwnedByYou"
        )
    assert len(s3.get_bucket_acl(Bucket=public)["Grants"]) == 2
    s3.create_bucket(Bucket=bucket, ACL="private")
    s3.delete_bucket(Bucket=public)


def test_bucket_is_created_with_tags(s3, bucket):
    tags = [{"Key": "team", "Value": "sea"}]
    s3.create_bucket(Bucket=f"{bucket}-t", CreateBucketConfiguration={"Tags": tags})
    assert s3.get_bucket_tagging(Bucket=f"{bucket}-t")["TagSet"] == tags
    s3.delete_bucket(Bucket=f"{bucket}-t")


@pytest.mark.parametrize(
    "name",
    [
        "xn--a", "sthree-a", "amzn-s3-demo-a", "a-s3alias", "a--ol-s3", "a.mrap", "a--x-s3",
        "a--table-s3",
    ],
)  # fmt: skip
def test_reserved_bucket_names_are_refused(node, name):
    assert send(node, Signed(f"/{name}").sign()).code == "InvalidBucketName"


def test_account_regional_namespace_is_refused(node, bucket):
    headers = {"x-amz-bucket-namespace": "account-regional"}
    assert send(node, Signed(f"/{bucket}-n", headers=headers).sign()).status == 501


# --- objects -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("sent", "kept"),
    [
        ("deflate, gzip", "deflate, gzip"),
        ("deflate,gzip", "deflate,gzip"),
        ("gzip, aws-chunked", "gzip"),
        ("aws-chunked, gzip", "gzip"),
        ("aws-chunked", None),
    ],
)
def test_content_encodings_are_kept_as_they_were_sent(node, s3, bucket, sent, kept):
    headers = {"content-encoding": sent}
    assert send(node, Signed(f"/{bucket}/e", headers=headers).sign(), b"x").status == 200
    assert s3.head_object(Bucket=bucket, Key="e").get("ContentEncoding") == kept


def test_reserved_tags_and_unknown_storage_classes_are_refused(s3, bucket):
    names = {"Bucket": bucket, "Key": "k"}
    tags = {"TagSet": [{"Key": "aws:a", "Value": "b"}]}
    assert refusal(s3.put_object, Tagging="aws%3Aa=b", **names)["Code"] == "InvalidTag"
    assert refusal(s3.put_bucket_tagging, Bucket=bucket, Tagging=tags)["Code"] == "InvalidTag"
    assert refusal(s3.put_object, StorageClass="FAST", **names)["Code"] == "InvalidStorageClass"


def test_copy_takes_website_redirect_from_request_only(s3, bucket):
    names = {"Bucket": bucket, "CopySource": f"{bucket}/k"}
    s3.put_object(Bucket=bucket, Key="k", Body=BODY, WebsiteRedirectLocation="/old")
    s3.copy_object(Key="plain", **names)
    s3.copy_object(Key="moved", WebsiteRedirectLocation="/new", **names)
    assert "WebsiteRedirectLocation" not in s3.head_object(Bucket=bucket, Key="plain")
    assert s3.head_object(Bucket=bucket, Key="moved")["WebsiteRedirectLocation"] == "/new"


@pytest.mark.parametrize("encryption", [{}, {"ServerSideEncryption": "AES256"}])
def test_copy_computes_requested_checksum(s3, bucket, encryption):
    s3.put_object(Bucket=bucket, Key="k", Body=BODY, ChecksumAlgorithm="CRC32", **encryption)
    digest = base64.b64encode(hashlib.sha256(BODY).digest()).decode()
    # Onto itself too: so a checksum is added to what is there.
    for key in ("copy", "k"):
        copied = s3.copy_object(
            Bucket=bucket, Key=key, CopySource=f"{bucket}/k", ChecksumAlgorithm="SHA256"
        )
        assert copied["CopyObjectResult"]["ChecksumSHA256"] == digest
        found = s3.get_object(Bucket=bucket, Key=key, ChecksumMode="ENABLED")
        assert (found["Body"].read(), found["ChecksumSHA256"]) == (BODY, digest)
        assert found.get("ServerSideEncryption") == encryption.get("ServerSideEncryption")


def test_list_parts_with_max_parts_zero_is_not_truncated(s3, bucket):
    names = {"Bucket": bucket, "Key": "u"}
    names["UploadId"] = s3.create_multipart_upload(**names)["UploadId"]
    s3.upload_part(PartNumber=1, Body=b"x", **names)
    assert not s3.list_parts(MaxParts=0, **names)["IsTruncated"]
    s3.abort_multipart_upload(**names)


# --- documents -----------------------------------------------------------------------------------


def with_unknown_element(document):
    """Yield a document with an unknown element in each place that holds elements."""
    for end in re.finditer(rb"></", document):
        yield document[: end.start() + 1] + b"<Newest>1</Newest>" + document[end.start() + 1 :]


@pytest.mark.parametrize("sub_resource", sorted(set(documents.BY_SUB_RESOURCE) - {"policy"}))
def test_unknown_xml_elements_are_refused(node, s3, bucket, sub_resource):
    target = f"{bucket}-l"
    s3.create_bucket(Bucket=target, ObjectLockEnabledForBucket=True)
    version = s3.put_object(Bucket=target, Key="k", Body=b"x")["VersionId"]
    upload = s3.create_multipart_upload(Bucket=target, Key="u")["UploadId"]
    path = {"legal-hold": f"/{target}/k", "retention": f"/{target}/k", "uploadId": f"/{target}/u"}
    method = "POST" if sub_resource in ("delete", "uploadId") else "PUT"
    query = {sub_resource: upload if sub_resource == "uploadId" else ""} if sub_resource else {}
    changed = list(with_unknown_element(documents.BY_SUB_RESOURCE[sub_resource]))
    assert changed
    for document in changed:
        headers = {"content-md5": base64.b64encode(hashlib.md5(document).digest()).decode()}
        place = path.get(sub_resource, f"/{target}")
        answer = send(node, Signed(place, method, headers, dict(query)).sign(), document)
        assert answer.code in ("MalformedXML", "MalformedACLError"), document
    s3.abort_multipart_upload(Bucket=target, Key="u", UploadId=upload)
    s3.delete_object(Bucket=target, Key="k", VersionId=version)
    s3.delete_bucket(Bucket=target)

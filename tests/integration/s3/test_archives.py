"""Archives that are extracted on upload, which is how minio-py and mc send many small files."""

import io
import tarfile

import pytest
import requests
from botocore.exceptions import ClientError

EXTRACT = {"snowball-auto-extract": "true"}
FILES = {"a/1.txt": b"one", "a/ö": b"two" * 50_000, "empty": b""}


def tar_archive(files=FILES, mode="w", *, kind=tarfile.REGTYPE):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode=mode) as archive:
        for name, body in files.items():
            info = tarfile.TarInfo(name)
            info.type = tarfile.DIRTYPE if name.endswith("/") else kind
            info.size = 0 if info.type != tarfile.REGTYPE else len(body)
            archive.addfile(info, io.BytesIO(body))
    return buffer.getvalue()


def put(s3, bucket, body, metadata=EXTRACT, **more):
    return s3.put_object(Bucket=bucket, Key="snowball.tar", Body=body, Metadata=metadata, **more)


def stored(s3, bucket):
    found = s3.list_objects_v2(Bucket=bucket).get("Contents", [])
    keys = [entry["Key"] for entry in found]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}


def refusal(call, *arguments, **named):
    with pytest.raises(ClientError) as caught:
        call(*arguments, **named)
    return caught.value.response["Error"]["Code"]


@pytest.mark.parametrize("mode", ["w", "w:gz", "w:bz2", "w:xz"])
def test_archive_files_are_extracted_to_objects(s3, bucket, mode):
    answer = put(s3, bucket, tar_archive(mode=mode))
    assert answer["ETag"]
    assert stored(s3, bucket) == FILES


def test_archive_headers_apply_to_every_extracted_object(s3, bucket):
    metadata = EXTRACT | {"team": "sea", "minio-snowball-prefix": "in/"}
    put(s3, bucket, tar_archive(), metadata, Tagging="a=b", ServerSideEncryption="AES256")
    found = s3.head_object(Bucket=bucket, Key="in/a/1.txt")
    assert found["Metadata"] == {"team": "sea"}
    assert found["ServerSideEncryption"] == "AES256"
    tags = s3.get_object_tagging(Bucket=bucket, Key="in/empty")["TagSet"]
    assert tags == [{"Key": "a", "Value": "b"}]
    assert stored(s3, bucket) == {f"in/{key}": body for key, body in FILES.items()}


def test_directories_become_objects_unless_they_are_ignored(s3, bucket):
    files = {"./": b"", "./d/": b"", "./d/k": b"x"}
    put(s3, bucket, tar_archive(files), EXTRACT | {"minio-snowball-ignore-dirs": "true"})
    assert stored(s3, bucket) == {"d/k": b"x"}
    put(s3, bucket, tar_archive(files))
    assert stored(s3, bucket) == {"d/": b"", "d/k": b"x"}


def nested_headers():
    """Return thousands of headers of which each extends the next one."""
    info = tarfile.TarInfo("n" * 150)
    block = info.tobuf(tarfile.GNU_FORMAT)
    return block[:1024] * 5000


def truncated():
    return tar_archive()[:80_000]


@pytest.mark.parametrize(
    ("body", "code"),
    [
        (b"", "InvalidRequest"),
        (b"no archive at all" * 100, "InvalidRequest"),
        (truncated(), "InvalidRequest"),
        (nested_headers(), "InvalidRequest"),
        (tar_archive(mode="w:gz")[:300], "InvalidRequest"),
        (
            tar_archive({"fine": b"x"})[:1024] + tar_archive({"link": b""}, kind=tarfile.SYMTYPE),
            "InvalidRequest",
        ),
        (tar_archive({"fine": b"x", "k" * 1025: b"x"}), "KeyTooLongError"),
        (tar_archive({f"{number}": b"" for number in range(10_001)}), "EntityTooLarge"),
    ],
)
def test_invalid_archive_stores_no_objects(s3, bucket, body, code):
    assert refusal(put, s3, bucket, body) == code
    assert stored(s3, bucket) == {}


def test_unsupported_archive_options_return_not_implemented(s3, bucket):
    names = {"Bucket": bucket, "Key": "snowball.tar", "Metadata": EXTRACT}
    assert refusal(s3.create_multipart_upload, **names) == "NotImplemented"
    assert refusal(put, s3, bucket, tar_archive(), IfNoneMatch="*") == "NotImplemented"
    errors = EXTRACT | {"minio-snowball-ignore-errors": "true"}
    assert refusal(put, s3, bucket, tar_archive(), errors) == "NotImplemented"
    assert stored(s3, bucket) == {}


def test_archive_cannot_write_outside_allowed_prefix(node, s3, bucket):
    """A caller who may only write below `a/` cannot pack other keys into an archive."""
    policy = """{"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Principal": "*", "Action": "s3:PutObject",
         "Resource": ["arn:aws:s3:::%s/a/*"]}]}"""
    s3.put_bucket_policy(Bucket=bucket, Policy=policy % bucket)
    headers = {"x-amz-meta-snowball-auto-extract": "true"}
    url = f"{node.url}/{bucket}/a/snowball.tar"
    answer = requests.put(url, data=tar_archive(), headers=headers, timeout=10)
    assert answer.status_code == 403
    assert stored(s3, bucket) == {}
    allowed = tar_archive({"a/1": b"x", "a/2": b"y"})
    assert requests.put(url, data=allowed, headers=headers, timeout=10).status_code == 200
    assert set(stored(s3, bucket)) == {"a/1", "a/2"}

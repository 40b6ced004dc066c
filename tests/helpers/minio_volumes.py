"""Lets a real MinIO write a volume with one of everything, and compares its files."""

import hashlib
import random
from datetime import UTC, datetime, timedelta

from tests.faults.crash.client import SECRET_KEY
from tests.helpers.minio_server import history

MIB = 2**20
BUCKETS = ("empty", "locked", "photos", "plain")
PART_SIZES = (5 * MIB, 5 * MIB + 7, 1234)
LATER = datetime.now(UTC).replace(microsecond=0) + timedelta(days=9)
SSE = {"ServerSideEncryption": "AES256"}


def content(size):
    return random.Random(size).randbytes(size)


def put_in_parts(s3, bucket, key, **more):
    named = {"Bucket": bucket, "Key": key}
    named["UploadId"] = s3.create_multipart_upload(**named, **more)["UploadId"]
    parts = [
        {"PartNumber": n, "ETag": s3.upload_part(**named, PartNumber=n, Body=content(size))["ETag"]}
        for n, size in zip((1, 4, 9), PART_SIZES, strict=True)
    ]
    s3.complete_multipart_upload(**named, MultipartUpload={"Parts": parts})


def fill(minio):
    """Return what clients see of each bucket."""
    s3, mc = minio.s3, minio.mc

    def put(bucket, key, size, **more):
        return s3.put_object(Bucket=bucket, Key=key, Body=content(size), **more)

    for bucket in BUCKETS:
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=bucket == "locked")
    put("locked", "kept", 9, ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=LATER)
    put("locked", "held", 9, ObjectLockLegalHoldStatus="ON")
    put("photos", "a.jpg", 3000)
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    for size in (0, 17, 40_000):
        more = {"Metadata": {"camera": "x"}, "ContentType": "image/jpeg", "CacheControl": "no"}
        put("photos", "a.jpg", size, Tagging=f"size={size}", **more)
        put("photos", "gone/ä b+c", size), s3.delete_object(Bucket="photos", Key="gone/ä b+c")
        put("photos", f'secret/<&>ä"{size}', size, **SSE)
    put("photos", "secret/", 0, **SSE)
    put("photos", "secret/named", 70_000, ServerSideEncryption="aws:kms")
    for key in ("a-b", "a/b", "a/c/d", "a0", "folder/", "z/" + "long" * 60):
        put("plain", key, 0 if key.endswith("/") else 100 + len(key))
    put("plain", "large", 2 * MIB + 5), put("plain", "large-secret", 2 * MIB + 5, **SSE)
    put_in_parts(s3, "plain", "parts"), put_in_parts(s3, "plain", "parts-secret", **SSE)
    for size in (5000, 5001, 5002, 5003, MIB + 1, MIB + 2):
        named = {"Bucket": "plain", "Key": f"retyped/{size}"}
        put("plain", named["Key"], size)
        s3.copy_object(**named, CopySource=named, MetadataDirective="REPLACE", ContentType="a/b")
    reads = {"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::photos/*"]}
    for line in (
        f"admin policy create old viewer {minio.policy_file(reads)}",
        *(f"admin user add old {name} {SECRET_KEY}" for name in ("reader", "writer", "former")),
        "admin policy attach old viewer --user reader",
        "admin group add old team writer former",
        "admin policy attach old readwrite --group team",
        "admin user disable old former",
        f"admin user svcacct add old writer --access-key whole --secret-key {SECRET_KEY}",
        f"admin user svcacct add old writer --access-key narrow --secret-key {SECRET_KEY} "
        "--policy policy.json",
        "tag set old/plain owner=us",
        "ilm rule add --expire-days 300 old/plain",
        "anonymous set download old/empty",
        "event add old/empty arn:minio:sqs::HOOK:webhook --event put",
    ):
        mc(line)
    return everything(s3)


def everything(s3, buckets=BUCKETS):
    return {bucket: history(s3, bucket) for bucket in buckets}


def files_of(drives):
    """Return content, owner and date of each of MinIO's files."""
    files = (path for drive in drives for path in drive.rglob("*") if ".rs3gw" not in path.parts)
    return {
        path: (hashlib.sha256(path.read_bytes()).digest(), path.stat().st_ctime_ns)
        for path in files
        if path.is_file()
    }

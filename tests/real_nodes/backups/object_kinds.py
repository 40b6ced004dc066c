"""Writes objects of every kind, and reads all that S3 shows of them."""

import os
from datetime import UTC, datetime, timedelta

OWN_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "c" * 32}


def fill(s3, sizes=(0, 500, 70_000)):
    s3.create_bucket(Bucket="busy")
    s3.create_bucket(Bucket="kept", ObjectLockEnabledForBucket=True)
    until = datetime.now(UTC) + timedelta(days=1)
    kinds = {
        "tagged": {"Tagging": "a=b", "Metadata": {"c": "d"}},
        "locked": {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": until},
        "encrypted": {"ServerSideEncryption": "AES256"},
        "own key": OWN_KEY,
        "deleted": {},
    }
    for key, options in kinds.items():
        for size in sizes:
            s3.put_object(Bucket="kept", Key=key, Body=os.urandom(size), **options)
    s3.delete_object(Bucket="kept", Key="deleted")
    s3.put_object_legal_hold(Bucket="kept", Key="tagged", LegalHold={"Status": "ON"})
    upload = {"Bucket": "kept", "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, **kinds["encrypted"])["UploadId"]
    parts = [
        {"PartNumber": n, "ETag": s3.upload_part(**upload, PartNumber=n, Body=body)["ETag"]}
        for n, body in ((1, os.urandom(5 * 2**20)), (2, b"end"))
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def all_versions(s3):
    listed = s3.list_object_versions(Bucket="kept")
    found = [listed["DeleteMarkers"], listed["Versions"]]
    for one in listed["Versions"]:
        version = {"Bucket": "kept", "Key": one["Key"], "VersionId": one["VersionId"]}
        got = s3.get_object(**version, **(OWN_KEY if one["Key"] == "own key" else {}))
        tags = s3.get_object_tagging(**version)["TagSet"]
        found.append(got | {"Body": hash(got["Body"].read()), "ResponseMetadata": tags})
    return found

"""Requests about alice's encryption key `pay`."""

import re
from datetime import timedelta
from unittest.mock import patch

from rs3gw.common import clock
from tests.simulation.regions.sites import key_of

SSE = "x-amz-server-side-encryption"
KEY_ID, CONTEXT = f"{SSE}-aws-kms-key-id", f"{SSE}-context"
PAY = "encryption-keys/alice/pay/"


def create(region, name="pay", account="alice", **more):
    return region.api("POST", "encryption-keys/", {"account": account, "name": name, **more})


def put(region, path="files/a", key="pay", headers=None, account="alice", body="text"):
    headers = {SSE: "aws:kms", **({KEY_ID: key} if key else {}), **(headers or {})}
    return region.s3(key_of(account), "PUT", f"/{path}", body=body, headers=headers)


def get(region, path="files/a", account="alice", headers=None):
    return region.s3(key_of(account), "GET", f"/{path}", headers=headers)


def code(response):
    return re.search("<Code>(.*)</Code>", response.body.decode())[1]


def set_default(region, key, bucket="files", account="alice"):
    document = (
        "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
        f"<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>{key}</KMSMasterKeyID>"
        "</ApplyServerSideEncryptionByDefault><BucketKeyEnabled>true</BucketKeyEnabled></Rule>"
        "</ServerSideEncryptionConfiguration>"
    )
    return region.put(bucket, document, {"encryption": ""}, account)


def days_later(days):
    return patch.object(clock, "utcnow", return_value=clock.utcnow() + timedelta(days))


def erase_after(region, days):
    """Run the scheduled task on that day, and return the states of the keys that are left."""
    with days_later(days):
        region.expire_objects()
    return [one["state"] for one in region.api("GET", "encryption-keys/")["results"]]

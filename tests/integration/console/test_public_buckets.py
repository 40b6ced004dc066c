"""The mark of a bucket that anybody can use."""

import json

import pytest

from replication.log.writes import bucket_writes
from rs3gw.s3.core.policies.ownership import PublicAccessBlock, public_access_block_xml

READ = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}


@pytest.mark.parametrize("path", ["/admin/buckets/", "/admin/buckets/browse/?bucket=photos"])
def test_bucket_is_marked_while_it_is_public(console, bucket, path):
    assert ">Public<" not in console.get(path).text
    policy = json.dumps({"Version": "2012-10-17", "Statement": [{**READ, "Principal": "*"}]})
    bucket_writes.put_bucket_setting(bucket=bucket, name="policy", value=policy)
    assert ">Public<" in console.get(path).text
    block = public_access_block_xml(PublicAccessBlock(restrict_public_buckets=True)).decode()
    bucket_writes.put_bucket_setting(bucket=bucket, name="public_access_block", value=block)
    assert ">Public<" not in console.get(path).text

"""The settings of a bucket as requests see them."""

import pytest

from replication.log.writes import bucket_writes
from rs3gw.common import identity
from rs3gw.s3 import bucket_settings
from rs3gw.s3.core.policies.model import PolicyQuery, Principal
from rs3gw.storage import clock_shards, selectors


@pytest.fixture
def photos(db):
    identity.ensure()
    clock_shards.init_clock()
    return bucket_writes.create_bucket(name="photos")


def test_cached_bucket_settings_are_reloaded_after_change(photos):
    assert bucket_settings.for_bucket(photos).policy is None
    bucket_writes.put_bucket_setting(bucket=photos, name="ownership", value="BucketOwnerEnforced")
    fresh = selectors.get_bucket("photos")
    assert bucket_settings.for_bucket(fresh).ownership == "BucketOwnerEnforced"
    assert bucket_settings.for_bucket(fresh) is bucket_settings.for_bucket(fresh)


def test_unparsable_bucket_policy_denies_access(photos):
    bucket_writes.put_bucket_setting(bucket=photos, name="policy", value='{"Statement": "new"}')
    policy = bucket_settings.for_bucket(selectors.get_bucket("photos")).policy
    ask = PolicyQuery(Principal("root", "root"), "s3:GetObject", "arn:aws:s3:::photos/k", {})
    assert policy.decide(ask) == "deny"

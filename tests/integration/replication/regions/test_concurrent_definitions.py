"""An edit on a node that has not heard of it undoes no removal of a region, a rule or a grant."""

import pytest

from replication.log import register_store
from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.models.register import Register
from replication.regions.agreed.definitions import REGIONS, RULES
from replication.regions.agreed.grant_rows import GRANTS
from replication.regions.agreed.region_rows import credentials_of
from replication.regions.connections import region_writes
from replication.regions.connections.region_writes import S3Options
from replication.regions.grants import services as grants
from replication.regions.pauses import region_pauses
from replication.regions.rules import rule_writes
from rs3gw.s3.accounts import users

GRANT = {"account": "blue", "region": "cloud"}


def concurrently(kind, name, first, later):
    """Make two changes of a register, the later one as on a node that has missed the first."""

    def arrive(write):
        register_store.write(write.scope, name, write.json, stamp=write.stamp, author="")

    common = kind.last_write(name)
    first()
    missed = kind.last_write(name)
    Register.objects.filter(scope=kind.scope, name=name).delete()
    arrive(common)
    later()
    arrive(missed)


def save_cloud(key="", **fields):
    options = S3Options(access_key=key, secret_key=key)
    return region_writes.save_s3_region(
        name="cloud", endpoints=["http://127.0.0.1:9"], options=options, **fields
    )


def save_rule(region, **options):
    return rule_writes.save_rule(name="out", bucket="photos", region=region, **options)


@pytest.fixture
def cloud(region):
    users.create_user(user_id="blue")
    return save_cloud("first")


def test_removed_region_stays_removed_until_it_is_added_again(cloud):
    concurrently(
        REGIONS,
        "cloud",
        lambda: region_writes.delete_region(region=cloud),
        lambda: region_pauses.pause([cloud], author=""),
    )
    assert not ReplicationRegion.objects.exists()
    assert save_cloud("second").is_enabled


def test_replaced_key_does_not_come_back(cloud):
    concurrently(REGIONS, "cloud", lambda: save_cloud("second"), lambda: save_cloud(label="Far"))
    cloud.refresh_from_db()
    assert (cloud.label, credentials_of(cloud)) == ("Far", ("second", "second"))


def test_deleted_rule_stays_deleted(cloud):
    rule = save_rule(cloud)
    concurrently(
        RULES,
        "out",
        lambda: rule_writes.delete_rule(rule=rule),
        lambda: save_rule(cloud, priority=5),
    )
    assert not BucketReplicationConfig.objects.exists()


def test_disabled_rule_stays_disabled(cloud):
    rule = save_rule(cloud)
    concurrently(
        RULES,
        "out",
        lambda: save_rule(cloud, is_enabled=False),
        lambda: save_rule(cloud, priority=5),
    )
    rule.refresh_from_db()
    assert (rule.is_enabled, rule.priority) == (False, 5)


def test_revoked_grant_stays_revoked(cloud):
    grants.grant(**GRANT)
    concurrently(
        GRANTS,
        "cloud/blue",
        lambda: grants.revoke(**GRANT),
        lambda: grants.grant(**GRANT, buckets=["logs"]),
    )
    assert grants.find(**GRANT) is None


def test_bucket_that_was_taken_from_a_grant_stays_out(cloud):
    grants.grant(**GRANT, buckets=["secret"])
    concurrently(
        GRANTS,
        "cloud/blue",
        lambda: grants.grant(**GRANT, buckets=[]),
        lambda: grants.grant(**GRANT, buckets=["secret", "logs"]),
    )
    assert grants.get(**GRANT).buckets == ["logs"]

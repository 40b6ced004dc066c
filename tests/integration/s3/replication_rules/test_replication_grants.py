"""PutBucketReplication names only destinations that its account and its key may use."""

import json
from types import SimpleNamespace

import pytest
from botocore.exceptions import ClientError, EndpointConnectionError
from django.apps import apps

from cluster import selectors as cluster
from replication.log import register_store, registers
from replication.log.errors import ControlError
from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.log.writes import bucket_writes
from replication.log.writes.register_writes import write_register
from replication.models import (
    BucketReplicationConfig,
    ReplicationGrant,
    ReplicationRegion,
    StorageClass,
)
from replication.regions.agreed import grant_rows
from replication.regions.connections import region_writes
from replication.regions.grants import earlier_rules, services
from replication.regions.rules import rule_writes
from replication.regions.s3_endpoints import endpoint_client
from replication.regions.tasks import share_grants
from rs3gw.common import clock, identity
from rs3gw.s3.accounts import access_keys, users
from rs3gw.s3.tiers import classes
from rs3gw.server import upgrade_rules
from rs3gw.storage import clock_shards
from rs3gw.storage.core.siblings import Stamp
from tests.integration.s3.in_process import client_with

DENIED = "AccessDenied"


@pytest.fixture
def cloud(monkeypatch):
    """The buckets that exist at the S3 endpoint."""
    state = SimpleNamespace(buckets={"company-backups"}, is_down=False)

    def head_bucket(**request):
        if state.is_down:
            raise EndpointConnectionError(endpoint_url="http://127.0.0.1:9")
        if request["Bucket"] not in state.buckets:
            raise ClientError({"Error": {"Code": "404"}}, "HeadBucket")

    monkeypatch.setattr(
        endpoint_client, "open_client", lambda _: SimpleNamespace(head_bucket=head_bucket)
    )
    return state


@pytest.fixture
def alice(db, monkeypatch, cloud):
    """An account with the bucket `app`, on a node that knows a region and an S3 endpoint."""
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    identity.ensure()
    clock_shards.init_clock()
    connect("eu")
    connect("cloud")
    return account("alice", "app")


def connect(name):
    if name == "eu":
        return region_writes.save_region(name=name, endpoints=["127.0.0.1:9"], pairing_key="k" * 40)
    options = region_writes.S3Options(access_key="key", secret_key="secret")
    return region_writes.save_s3_region(
        name=name, endpoints=["http://127.0.0.1:9"], options=options
    )


def account(name, bucket):
    users.create_user(user_id=name)
    made = bucket_writes.create_bucket(name=bucket, owner=name)
    bucket_writes.put_bucket_setting(bucket=made, name="versioning", value="Enabled")
    return client_of(name)


def client_of(user, **options):
    key, secret = access_keys.create_access_key(owner=user, **options)
    return client_with(key.access_key_id, secret)


def rule(place, rule_id="copy", *, deletes=True, **more):
    region, _, bucket = place.rpartition("/")
    return {
        "ID": rule_id,
        "Priority": 1,
        "Status": "Enabled",
        "Filter": {"Prefix": ""},
        "DeleteMarkerReplication": {"Status": "Enabled" if deletes else "Disabled"},
        "Destination": {"Bucket": f"arn:aws:s3:{region}::{bucket}"},
    } | more


def put(client, *rules, bucket="app"):
    """Return the error of PutBucketReplication, None if it succeeds."""
    try:
        client.put_bucket_replication(
            Bucket=bucket, ReplicationConfiguration={"Role": "role", "Rules": list(rules)}
        )
    except ClientError as error:
        return error.response["Error"]
    return None


def read(client):
    return client.get_bucket_replication(Bucket="app")["ReplicationConfiguration"]["Rules"]


def admins_rule(region="eu", **options):
    row = ReplicationRegion.objects.get(name=region)
    return rule_writes.save_rule(**{"name": "by-admin", "bucket": "app"} | options, region=row)


def stored_rules():
    rows = BucketReplicationConfig.objects.all()
    return {
        row.name: (row.region.name, row.to_rule().target_bucket, row.is_enabled) for row in rows
    }


def test_ungranted_and_unknown_regions_return_same_error(alice):
    errors = [put(alice, rule(place)) for place in ("eu/app", "cloud/app", "nowhere/app", "app")]
    assert errors[0]["Code"] == DENIED and errors == [errors[0]] * 4
    services.grant(account="alice", region="eu")
    assert "cloud" not in put(alice, rule("nowhere/app"))["Message"]
    assert put(alice, rule("app")) is None
    assert stored_rules() == {"app:copy": ("eu", "app", True)}

    assert put(alice, rule("eu/other", "second"), rule("cloud/app", "third"))["Code"] == DENIED
    assert stored_rules() == {"app:copy": ("eu", "app", True)}, "a refused document changes nothing"


def test_revoking_grant_disables_only_rules_of_that_account(alice):
    services.grant(account="alice", region="eu")
    put(alice, rule("eu/app"))
    admins_rule(priority=2)
    assert services.revoke(account="alice", region="eu") == ["app:copy"]
    assert stored_rules() == {"app:copy": ("eu", "app", False), "by-admin": ("eu", "app", True)}
    assert put(alice, *read(alice)) is None
    assert put(alice, *(one | {"Status": "Enabled"} for one in read(alice)))["Code"] == DENIED


def test_account_can_keep_or_disable_but_not_redirect_admin_rule(alice):
    admins_rule(forwards=True)
    [shown] = read(alice)
    assert put(alice, shown) is None
    moved = shown | {"Destination": {"Bucket": "arn:aws:s3:eu::payroll"}}
    assert put(alice, moved)["Code"] == DENIED
    assert put(alice, shown | {"Status": "Disabled"}) is None

    services.grant(account="alice", region="eu")
    assert put(alice, moved) is None
    assert stored_rules() == {"app:by-admin": ("eu", "payroll", True)}
    assert not BucketReplicationConfig.objects.get().forwards


def test_s3_endpoint_grant_allows_only_new_or_explicitly_granted_buckets(alice, cloud):
    bob = account("bob", "files")
    connect("cloud-again")
    services.grant(account="alice", region="cloud")
    services.grant(account="bob", region="cloud")
    services.grant(account="bob", region="cloud-again")
    assert put(alice, rule("cloud/company-backups"))["Code"] == DENIED
    assert put(alice, rule("cloud/fresh")) is None
    alice.delete_bucket_replication(Bucket="app")
    for place in ("cloud/fresh", "cloud-again/fresh"):
        assert put(bob, rule(place), bucket="files")["Code"] == DENIED

    cloud.buckets.add("fresh")
    cloud.is_down = True
    assert put(alice, rule("cloud/fresh")) is None
    assert put(alice, rule("cloud/unknown"))["Code"] == "ServiceUnavailable"
    services.grant(account="alice", region="cloud", buckets=["company-*"])
    assert put(alice, rule("cloud/company-backups")) is None
    assert put(bob, rule("cloud/company-new"), bucket="files")["Code"] == DENIED


def test_second_concurrent_claim_of_destination_bucket_is_refused(alice, monkeypatch):
    bob = account("bob", "files")
    for name in ("alice", "bob"):
        services.grant(account=name, region="cloud")
    waiting = [bob]

    def head_bucket(**_):
        if waiting:
            assert put(waiting.pop(), rule("cloud/fresh"), bucket="files") is None
        raise ClientError({"Error": {"Code": "404"}}, "HeadBucket")

    monkeypatch.setattr(
        endpoint_client, "open_client", lambda _: SimpleNamespace(head_bucket=head_bucket)
    )
    assert put(alice, rule("cloud/fresh"))["Code"] == DENIED
    assert stored_rules() == {"files:copy": ("cloud", "fresh", True)}


def test_bucket_claimed_on_two_nodes_stays_with_first_account(alice):
    bob = account("bob", "files")
    for name in ("alice", "bob"):
        services.grant(account=name, region="cloud")
    put(bob, rule("cloud/fresh"), bucket="files")
    # What another node has accepted meanwhile.
    write_register(registers.kind_of(grant_rows.CLAIM_SCOPE), "cloud/alice/fresh", {})
    admins_rule("cloud", name="app:copy", destination_bucket="fresh")
    share_grants()
    assert {name: state[2] for name, state in stored_rules().items()} == {
        "files:copy": True,
        "app:copy": False,
    }
    assert [claim.account for claim in grant_rows.claims()] == ["bob"]
    assert put(alice, rule("cloud/fresh", "copy"))["Code"] == DENIED
    bob.delete_bucket_replication(Bucket="files")
    assert put(bob, rule("cloud/fresh"), bucket="files") is None


def statement(action, resource, effect="Allow"):
    return {"Effect": effect, "Action": action, "Resource": f"arn:aws:s3:::{resource}"}


def policy(*more):
    own = [statement("s3:*", "app"), statement("s3:*", "app/*")]
    return json.dumps({"Version": "2012-10-17", "Statement": [*own, *more]})


def test_user_needs_permissions_on_destination_bucket(alice):
    services.grant(account="alice", region="eu")
    user = users.create_user(user_id="ci", account_id="alice")
    users.put_user_policy(user, "one", policy())
    for client in (client_of("ci"), client_of("alice", policy=policy())):
        assert "s3:ReplicateObject" in put(client, rule("eu/payroll"))["Message"]

    client = client_of("ci")
    users.put_user_policy(user, "one", policy(statement("s3:PutObject", "payroll/in/*")))
    inside = {"Filter": {"Prefix": "in/"}}
    assert put(client, rule("eu/payroll", deletes=False))["Code"] == DENIED
    assert "s3:ReplicateDelete" in put(client, rule("eu/payroll", **inside))["Message"]
    assert put(client, rule("eu/payroll", deletes=False, **inside)) is None

    for denied in (("s3:PutObject", "payroll/salaries"), ("s3:GetObject", "app/secret/*")):
        users.put_user_policy(
            user, "one", policy(statement("s3:*", "*"), statement(*denied, "Deny"))
        )
        assert put(client, rule("eu/payroll"))["Code"] == DENIED


@pytest.mark.parametrize(
    ("denied", "is_refused"),
    [
        ({"Principal": {"AWS": "arn:aws:iam::alice:user/ci"}}, True),
        ({"Condition": {"StringNotEquals": {"aws:username": "hr"}}}, True),
        ({"Condition": {"StringNotEquals": {"aws:username": "ci"}}}, False),
        ({"Condition": {"StringNotLike": {"aws:Referer": "https://example.com/*"}}}, False),
    ],
)
def test_user_cannot_replicate_keys_denied_by_bucket_policy(alice, denied, is_refused):
    services.grant(account="alice", region="eu")
    user = users.create_user(user_id="ci", account_id="alice")
    users.put_user_policy(user, "one", policy(statement("s3:*", "mine/*")))
    hidden = statement("s3:GetObject", "app/secret/*", "Deny") | {"Principal": "*"} | denied
    alice.put_bucket_policy(Bucket="app", Policy=json.dumps({"Statement": [hidden]}))
    client = client_of("ci")
    assert (put(client, rule("eu/mine")) is not None) == is_refused
    assert put(client, rule("eu/mine", Filter={"Prefix": "public/"})) is None


def test_wildcard_grant_excludes_body_store_bucket(alice, settings):
    services.grant(account="alice", region="cloud", buckets=["*"])
    settings.RS3GW_BODY_ENDPOINT = SimpleNamespace(url="http://127.0.0.1:9", bucket="bodies")
    assert put(alice, rule("cloud/bodies"))["Code"] == DENIED
    assert put(alice, rule("cloud/company-backups")) is None


def test_another_account_cannot_use_the_owners_grant(alice):
    services.grant(account="alice", region="eu")
    bob = account("bob", "files")
    services.grant(account="bob", region="eu")
    allowed = statement("s3:*", "app") | {"Principal": {"AWS": "arn:aws:iam::bob:root"}}
    alice.put_bucket_policy(Bucket="app", Policy=json.dumps({"Statement": [allowed]}))
    assert "owns this bucket" in put(bob, rule("eu/payroll"))["Message"]
    put(alice, rule("eu/app"))
    assert put(bob, *read(bob)) is None


def test_new_owner_of_bucket_name_cannot_change_former_owners_rules(alice):
    services.grant(account="alice", region="eu")
    put(alice, rule("eu/of-alice"))
    alice.delete_bucket(Bucket="app")
    bob = account("bob", "app")
    services.grant(account="bob", region="eu")
    assert put(bob, rule("eu/of-bob")) is None
    assert read(bob) == [rule("eu/of-bob")]
    bob.delete_bucket_replication(Bucket="app")
    assert stored_rules() == {"app:copy": ("eu", "of-alice", True)}


@pytest.mark.parametrize("is_by_register", [False, True])
def test_grant_is_removed_with_its_account_or_region(alice, is_by_register):
    carol = users.create_user(user_id="carol")
    services.grant(account="carol", region="eu")
    services.grant(account="alice", region="cloud")
    put(alice, rule("cloud/fresh"))
    alice.delete_bucket_replication(Bucket="app")
    if is_by_register:
        write_register(registers.kind_of("s3_user"), "carol", None)
        write_register(registers.kind_of("region"), "cloud", None)
    else:
        users.delete_user(carol)
        region_writes.delete_region(region=ReplicationRegion.objects.get(name="cloud"))
    users.create_user(user_id="carol")
    connect("cloud")
    assert not grant_rows.grants() and not grant_rows.claims()
    grant_rows.publish_unsent()
    assert not grant_rows.GRANTS.read_all() and not grant_rows.CLAIMS.read_all()


def test_replication_rule_and_storage_class_cannot_share_remote_bucket(alice):
    admins_rule("cloud", destination_bucket="copies")
    with pytest.raises(ControlError, match="The rule by-admin copies to copies"):
        classes.create({"name": "COLD", "endpoint": "cloud", "bucket": "copies"}, author="")
    StorageClass.objects.create(uid="1", name="COLD", endpoint="cloud", bucket="cold")
    connect("cloud-again")
    with pytest.raises(ControlError, match="storage class"):
        admins_rule("cloud-again", name="other", destination_bucket="cold")


def save_like_an_earlier_release(name="app:copy", region="cloud", destination="company-backups"):
    value = {"bucket": "app", "region": region, "destination_bucket": destination}
    now_ms = clock.now_ms()
    write_register(registers.kind_of("rule"), name, value | {"places_since_ms": now_ms})


def test_grants_derived_from_old_rules_replicate_once_the_node_takes_writes(alice, monkeypatch):
    save_like_an_earlier_release()
    assert services.get(account="alice", region="cloud").buckets == ["company-backups"]
    ReplicationGrant.objects.all().delete()
    [check] = upgrade_rules.checks()
    assert (check.title, "app:copy" in check.found) == ("Grant of cloud to alice", True)

    earlier_rules.after_migration(apps)
    with monkeypatch.context() as patch:
        patch.setattr(cluster, "write_refusal_reason", lambda: "It is starting.")
        assert not grant_rows.publish_unsent() and not grant_rows.GRANTS.exists()
    alice.delete_bucket_replication(Bucket="app")
    assert put(alice, rule("cloud/company-backups")) is None
    assert grant_rows.publish_unsent()
    assert grant_rows.GRANTS.read("cloud/alice")["buckets"] == ["company-backups"]


def test_upgrade_never_undoes_a_revocation(alice):
    save_like_an_earlier_release()
    late = grant_rows.register_value_of(services.get(account="alice", region="cloud"))
    services.revoke(account="alice", region="cloud", keeps_rules=True)
    earlier_rules.after_migration(apps)
    register_store.write(
        grant_rows.GRANT_SCOPE, "cloud/alice", late, stamp=Stamp(7, 1, 2**62), author=""
    )
    assert not grant_rows.grants()


def test_upgrade_check_reports_rules_that_are_no_longer_allowed(alice):
    StorageClass.objects.create(uid="1", name="COLD", endpoint="cloud", bucket="cold")
    save_like_an_earlier_release(destination="cold")
    [check] = upgrade_rules.checks()
    assert "storage class" in check.advice and not grant_rows.grants()
    rule_writes.pause_rule(BucketReplicationConfig.objects.get(), author="")

    save_like_an_earlier_release("app:second", "eu")
    alice.delete_bucket(Bucket="app")
    account("bob", "app")
    [check] = upgrade_rules.checks()
    assert "another account" in check.found

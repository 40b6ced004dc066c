"""The receiving region decides into which bucket another region's changes go."""

import json
from dataclasses import replace

import pytest

from replication import tasks
from replication.log import bucket_state, event_log
from replication.log.core.batch_encoding import Batch
from replication.log.receiving.applier import Sender, apply_batch
from replication.log.sending.event_transport import bucket_records
from replication.log.writes import bucket_writes, object_writes
from replication.models import Refusal, ReplicationRegion
from replication.regions.connections import region_writes
from replication.regions.gate import permission_queries
from replication.regions.openings import services as openings
from replication.regions.rules import rule_writes
from replication.regions.sharing import share_agreements
from rs3gw.s3.core.policies import acl
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import find_bucket, find_entry, get_bucket
from tests.integration.replication.regions.region_pair import EAST, WEST, deliver, put, texts

BLOCK = (
    "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls>"
    "</PublicAccessBlockConfiguration>"
)
PUBLIC_ACL = acl.to_json(acl.canned_acl("public-read", owner="alice", bucket_owner="alice"))


def policy(effect, principal, action, resource="*"):
    statement = {"Effect": effect, "Principal": principal, "Action": action, "Resource": resource}
    return json.dumps({"Statement": [statement]})


PUBLIC = policy("Allow", "*", "s3:GetObject")


def create(name, owner, **texts_by_setting):
    bucket_writes.create_bucket(name=name, owner=owner)
    for setting, text in texts_by_setting.items():
        bucket_writes.put_bucket_setting(bucket=get_bucket(name), name=setting, value=text)
    return get_bucket(name)


def copy_to(region, source, destination):
    row = ReplicationRegion.objects.get(name=region)
    rule_writes.save_rule(name=source, bucket=source, region=row, destination_bucket=destination)


def settings_of(name):
    return bucket_writes.get_bucket_settings(get_bucket(name))


def refusals():
    return set(Refusal.objects.values_list("bucket", "account", "cause"))


def check_permission(source, destination):
    return permission_queries.request_permission(
        WEST, bucket=get_bucket(source), destination_bucket=destination
    )


def put_public(bucket, key):
    headers = ObjectHeaders(owner="alice", acl=PUBLIC_ACL)
    object_writes.put_object(bucket=bucket, key=key, body=blobs.stage([b"x"]), headers=headers)


@pytest.fixture
def alices(regions):
    """Alice's bucket in the east, which is older than any in the west."""
    return create("photos", "alice", policy=PUBLIC, tagging="{}")


@pytest.mark.parametrize("name", ["photos", "other"])
def test_another_accounts_bucket_is_refused_and_other_buckets_arrive(regions, alices, name):
    with regions.at(WEST):
        put(create(name, "bob"), "old", "of bob")
    put(alices, "planted")
    put(create("films", "alice"), "film")
    copy_to(WEST, "photos", name)
    copy_to(WEST, "films", "films")
    assert deliver(WEST) == ["parked"] * 4 + ["applied"] * 2
    answer = check_permission("photos", name)
    assert not answer.is_allowed
    assert "s3:ReplicateObject" in answer.reason
    assert "bob" not in answer.reason
    with regions.at(WEST):
        assert (texts(name), settings_of(name)) == ({"old": "of bob"}, {})
        assert set(Bucket.objects.values_list("name", "owner")) == {
            (name, "bob"),
            ("films", "alice"),
        }
        assert refusals() == {(name, "alice", "not_allowed")}


def test_deleted_copy_does_not_return_in_place_of_another_accounts_bucket(regions, alices):
    copy_to(WEST, "photos", "photos")
    deliver(WEST)
    with regions.at(WEST):
        bucket_writes.delete_bucket(bucket=get_bucket("photos"))
        put(create("photos", "bob"), "old", "of bob")
    put(alices, "planted")
    assert deliver(WEST) == ["parked"]
    with regions.at(WEST):
        assert texts("photos") == {"old": "of bob"}


def test_replica_bucket_can_reuse_name_of_another_accounts_deleted_bucket(regions):
    with regions.at(WEST):
        create("photos", "bob")
    put(create("photos", "alice"), "a")
    with regions.at(WEST):
        bucket_writes.delete_bucket(bucket=get_bucket("photos"))
    copy_to(WEST, "photos", "photos")
    deliver(WEST)
    with regions.at(WEST):
        assert (get_bucket("photos").owner, texts("photos")) == ("alice", {"a": "x"})


def test_first_of_two_accounts_replicating_to_same_new_bucket_owns_it(regions, alices):
    put(alices, "a")
    put(create("films", "carol"), "c")
    copy_to(WEST, "photos", "all")
    copy_to(WEST, "films", "all")
    assert deliver(WEST)[-2:] == ["parked", "parked"]
    with regions.at(WEST):
        assert (Bucket.objects.get().owner, texts("all")) == ("alice", {"a": "x"})


@pytest.mark.parametrize("name", ["photos--at-20260101-1200", "xn--photos"])
def test_reserved_name_is_refused(regions, alices, name):
    events = [replace(entry.event, bucket=name) for entry in event_log.read_after(0, 0, 9)]
    events = [event for event in events if event.bucket_incarnation]
    records = bucket_records({str(alices.incarnation)})
    batch = Batch(
        sender_node="n",
        sender_region=EAST,
        cluster_id="c",
        events=tuple(events),
        bucket_records={one: {**record, "name": name} for one, record in records.items()},
    )
    with regions.at(WEST):
        assert {r.code for r in apply_batch(batch, Sender(node_id="n", region=EAST))} == {"parked"}
        assert not Bucket.objects.exists()


def test_same_account_bucket_accepts_objects_and_keeps_access_settings(regions, alices):
    with regions.at(WEST):
        before = create("payroll", "alice", public_access_block=BLOCK)
    put_public(alices, "report")
    bucket_writes.delete_bucket_setting(bucket=alices, name="public_access_block")
    copy_to(WEST, "photos", "payroll")
    assert "parked" not in deliver(WEST)
    assert check_permission("photos", "payroll") == permission_queries.Permission(is_allowed=True)
    with regions.at(WEST):
        assert Bucket.objects.get().incarnation == before.incarnation
        assert settings_of("payroll") == {"public_access_block": BLOCK, "tagging": "{}"}
        assert find_entry(before, "report").headers.acl == {}
        assert refusals() == {("payroll", "alice", "settings_stay")}


def test_second_source_does_not_change_the_policy_of_a_copy(regions, alices):
    create("payroll", "alice")
    copy_to(WEST, "payroll", "payroll")
    deliver(WEST)
    put(alices, "a")
    copy_to(WEST, "photos", "payroll")
    deliver(WEST)
    with regions.at(WEST):
        assert "policy" not in settings_of("payroll")
        assert texts("payroll") == {"a": "x"}


def test_policy_replicates_from_source_to_copy_but_not_back(regions, alices):
    copy_to(WEST, "photos", "photos")
    deliver(WEST)
    assert check_permission("photos", "").takes_access_settings
    with regions.at(WEST):
        assert settings_of("photos")["policy"] == PUBLIC
        bucket_writes.delete_bucket_setting(bucket=get_bucket("photos"), name="policy")
        put(get_bucket("photos"), "back")
        copy_to(EAST, "photos", "photos")
        assert deliver(EAST) == ["superseded", "applied"]
    assert (settings_of("photos")["policy"], texts("photos")) == (PUBLIC, {"back": "x"})


def test_copy_of_recreated_bucket_has_new_buckets_policy(regions, alices):
    copy_to(WEST, "photos", "photos")
    deliver(WEST)
    bucket_writes.delete_bucket(bucket=alices)
    again = create("photos", "alice")
    put(again, "private")
    deliver(WEST)
    with regions.at(WEST):
        assert "policy" not in settings_of("photos")
        assert texts("photos") == {"private": "x"}
    bucket_writes.put_bucket_setting(bucket=again, name="policy", value=PUBLIC)
    deliver(WEST)
    with regions.at(WEST):
        assert settings_of("photos")["policy"] == PUBLIC


def test_deleted_copy_is_recreated_without_its_local_policy(regions):
    source = create("photos", "alice")
    copy_to(WEST, "photos", "photos")
    deliver(WEST)
    with regions.at(WEST):
        bucket_writes.put_bucket_setting(bucket=get_bucket("photos"), name="policy", value=PUBLIC)
        bucket_writes.delete_bucket(bucket=get_bucket("photos"))
    put(source, "private")
    deliver(WEST)
    with regions.at(WEST):
        assert (texts("photos"), settings_of("photos")) == ({"private": "x"}, {})


def test_opened_bucket_owns_incoming_objects_and_ignores_settings(regions, alices):
    with regions.at(WEST):
        inbox = create("inbox", "bob")
        openings.open_bucket(bucket=inbox, region=EAST, account="alice", author="olga")
    put_public(alices, "a")
    copy_to(WEST, "photos", "inbox")
    assert "parked" not in deliver(WEST)
    with regions.at(WEST):
        headers = find_entry(inbox, "a").headers
        assert (headers.owner, headers.acl, settings_of("inbox")) == ("bob", {}, {})
        assert Bucket.objects.get().owner == "bob"
    object_writes.delete_object(bucket=alices, key="a")
    assert deliver(WEST) == ["applied"]


def test_opened_bucket_parks_changes_needing_versioning_or_lock_it_lacks(regions, alices):
    with regions.at(WEST):
        inbox = create("inbox", "bob")
        openings.open_bucket(bucket=inbox, region=EAST, account="alice", author="olga")
    bucket_writes.put_bucket_setting(bucket=alices, name="versioning", value="Enabled")
    put(get_bucket("photos"), "a")
    copy_to(WEST, "photos", "inbox")
    assert deliver(WEST)[-1] == "parked"
    with regions.at(WEST):
        assert "must turn on versioning" in Refusal.objects.get(cause="not_allowed").message
        bucket_writes.put_bucket_setting(bucket=inbox, name="versioning", value="Enabled")
    put(get_bucket("photos"), "b")
    body, held = blobs.stage([b"x"]), ObjectHeaders(lock={"hold": "ON"})
    object_writes.put_object(bucket=get_bucket("photos"), key="c", body=body, headers=held)
    assert deliver(WEST) == ["applied", "parked"]


@pytest.mark.parametrize("principal", ["root", "role/copy"])
def test_bucket_policy_allows_replication_of_named_keys_and_actions(regions, alices, principal):
    alice = {"AWS": f"arn:aws:iam::alice:{principal}"}
    with regions.at(WEST):
        text = policy("Allow", alice, "s3:ReplicateObject", "arn:aws:s3:::inbox/in/*")
        create("inbox", "bob", policy=text)
    create("films", "carol")
    assert check_permission("photos", "inbox").is_allowed
    assert not check_permission("films", "inbox").is_allowed
    copy_to(WEST, "photos", "inbox")
    deliver(WEST)
    put(alices, "in/a")
    put(alices, "out/b")
    assert deliver(WEST) == ["applied", "parked"]
    object_writes.delete_object(bucket=alices, key="in/a")
    assert deliver(WEST) == ["parked"]
    with regions.at(WEST):
        assert texts("inbox") == {"in/a": "x"}


@pytest.mark.parametrize(("action", "code"), [("s3:Replicate*", "parked"), ("s3:*", "applied")])
def test_same_account_replication_is_blocked_only_by_replication_deny(
    regions, alices, action, code
):
    with regions.at(WEST):
        create("vault", "alice", policy=policy("Deny", "*", action))
    put(alices, "a")
    copy_to(WEST, "photos", "vault")
    assert deliver(WEST)[-1] == code


def test_region_with_separate_accounts_writes_only_replica_or_opened_buckets(regions, alices):
    copy_to(WEST, "photos", "photos")
    deliver(WEST)
    with regions.at(WEST):
        create("own", "alice")
        region_writes.save_region(name=EAST, endpoints=["127.0.0.2:9"], has_same_accounts=False)
    create("films", "alice")
    assert check_permission("photos", "").is_allowed
    assert not check_permission("films", "own").is_allowed
    assert not check_permission("films", "new").is_allowed
    with regions.at(WEST):
        openings.open_bucket(bucket=get_bucket("own"), region=EAST, account="alice", author="olga")
    assert check_permission("films", "own").is_allowed


def test_drill_with_separate_accounts_needs_failover_shared_by_both_regions(regions, west):
    create("rs3gw-drill-1", "(drill)")
    with regions.at(WEST):
        region_writes.save_region(name=EAST, endpoints=["127.0.0.2:9"], has_same_accounts=False)
        share_agreements.share_with_region(ReplicationRegion.objects.get(), ["failover"])
    assert not check_permission("rs3gw-drill-1", "").is_allowed
    share_agreements.share_with_region(west, ["failover"])
    assert check_permission("rs3gw-drill-1", "").is_allowed


def test_replica_bucket_from_member_does_not_replace_same_name_bucket(regions, alices):
    [(incarnation, record)] = bucket_records({str(alices.incarnation)}).items()
    with regions.at(WEST):
        bobs = create("photos", "bob")
        bucket_state.create_from_record(incarnation, record)
        assert find_bucket("photos") == bobs


def test_bucket_renamed_by_earlier_release_gets_its_name_back(regions, alices):
    [(incarnation, record)] = bucket_records({str(alices.incarnation)}).items()
    with regions.at(WEST):
        bobs = create("photos", "bob")
        bucket_state.create_from_record(incarnation, record)
        hidden = f"photos--conflict-{bobs.incarnation.hex[-6:]}"
        Bucket.objects.filter(owner="bob").update(name=hidden, state="renamed")
        Bucket.objects.filter(owner="alice").update(name="photos", state="live")
        tasks.delete_old_tombstones()
        assert find_bucket("photos") == bobs


def test_permission_check_returns_none_for_unreachable_region(regions, alices):
    regions.is_down = True
    assert check_permission("photos", "") is None

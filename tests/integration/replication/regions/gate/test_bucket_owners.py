"""Settings for one account's bucket never apply to another account's bucket of that name."""

from inspect import getclosurevars

import pytest
from django.apps import apps
from django.urls import reverse

from replication.core.events import EventKind
from replication.core.job_state import JobSpec
from replication.core.rules import OnDeselect
from replication.jobs import controls, turns
from replication.log import bucket_state, event_log
from replication.log.errors import ControlError
from replication.log.sending import throttling
from replication.log.status import selectors
from replication.log.writes import bandwidth_limits, bucket_writes, object_writes
from replication.log.writes.register_writes import write_register
from replication.models import BucketReplicationConfig, DeleteHold, ReplicationRegion
from replication.regions.agreed import rule_owners
from replication.regions.agreed.definitions import RULES
from replication.regions.connections import region_writes
from replication.regions.delete_guard import delete_counts, held_deletes
from replication.regions.read_through import (
    allowed_buckets,
    read_answers,
    region_requests,
    remote_reads,
)
from replication.regions.rules import rule_revisions, rule_writes
from replication.regions.sending import region_routes
from rs3gw.config import services as config
from rs3gw.s3.accounts import users
from rs3gw.storage import selectors as stored
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.models import ObjectVersion
from tests.integration.replication.regions.region_pair import EAST, WEST, put

NAME = "photos"


def create(owner):
    return bucket_writes.create_bucket(name=NAME, owner=owner)


def delete():
    bucket = stored.get_bucket(NAME)
    keys = ObjectVersion.objects.filter(bucket=bucket, state="live").values_list("key", flat=True)
    object_writes.delete_objects(bucket, [object_writes.DeleteRequest(key) for key in keys])
    bucket_writes.delete_bucket(bucket=bucket)


def recreate_for(owner):
    delete()
    return create(owner)


def save_rule(name, **options):
    west = ReplicationRegion.objects.get(name=WEST)
    return rule_writes.save_rule(
        name=name, bucket=NAME, region=west, left=OnDeselect.KEEP, **options
    )


def save_as_319fd02(name, **changes):
    value = {k: v for k, v in RULES.read(name).items() if not k.startswith("owner")}
    write_register(RULES, name, value | changes)


def sent():
    """Return the rule by which a lane would send each written key of the log."""
    route = region_routes.region_route(WEST)
    parcels = filter(None, map(route.select, event_log.read_after(0, 0, 500)))
    return {p.event.key: p.rule.name for p in parcels if p.event.kind == EventKind.PUT_OBJECT}


def in_effect():
    return [rule.name for rule in selectors.bucket_rules(NAME)]


@pytest.fixture
def rule(regions):
    """A rule for the bucket of alice, in which one object waits to be sent."""
    put(create("alice"), "of-alice")
    return save_rule("first")


def test_rule_sends_only_changes_of_its_own_bucket_owner(rule):
    put(recreate_for("bob"), "of-bob")
    assert (sent(), in_effect()) == ({"of-alice": "first"}, [])
    save_rule("second", destination_bucket="elsewhere", priority=9)
    assert (sent(), in_effect()) == ({"of-alice": "first", "of-bob": "second"}, ["second"])
    put(recreate_for("alice"), "again")
    assert (sent()["again"], in_effect()) == ("first", ["first"])


def test_rule_saved_without_bucket_binds_to_owner_of_next_created_bucket(regions):
    put(create("alice"), "earlier")
    delete()
    save_rule("early")
    assert sent() == {}
    put(create("bob"), "first")
    put(recreate_for("carol"), "later")
    assert sent() == {"first": "early"}


def test_rule_skips_objects_of_bucket_renamed_after_name_conflict(regions):
    hidden = create("bob")
    put(hidden, "of-bob")
    earlier = Stamp(hidden.create_actor + 256, 1, hidden.create_hlc - 1)
    incarnation = "00000000-0000-4000-8000-000000000001"
    bucket_state.apply_create(
        name=NAME, incarnation=incarnation, owner="alice", region=hidden.region, stamp=earlier
    )
    save_rule("first")
    put(stored.get_bucket(NAME), "of-alice")
    assert sent() == {"of-alice": "first"}


def test_rule_keeps_its_owner_when_edited_after_bucket_changes_owner(rule):
    put(recreate_for("bob"), "of-bob")
    rule_writes.pause_rule(rule, author="ann")
    rule_writes.resume_rule(rule, author="ann")
    edited = save_rule("first", destination_bucket="elsewhere")
    save_as_319fd02("first", priority=3)
    oldest = rule_revisions.rule_revisions(edited)[-1].name
    assert rule_revisions.restore_rule(edited, oldest, author="ann").owner == "alice"
    assert sent() == {"of-alice": "first"}


def test_new_bucket_owner_cannot_restore_former_owners_rule_revision(rule):
    recreate_for("bob")
    rule_writes.delete_rule(rule=rule)
    new = save_rule("first", destination_bucket="elsewhere")
    with pytest.raises(ControlError, match="made for the bucket photos of alice"):
        rule_revisions.restore_rule(new, rule_revisions.rule_revisions(new)[-1].name, author="ann")


def test_legacy_rule_is_assigned_to_the_bucket_owner_of_its_time(rule):
    value = {k: v for k, v in RULES.read("first").items() if not k.startswith("owner")}
    put(recreate_for("bob"), "of-bob")
    write_register(RULES, "old", value | {"priority": 9})
    BucketReplicationConfig.objects.update(owner="")
    rule_owners.after_migration(apps)
    assert sent() == {"of-alice": "old"}


def test_recreated_account_inherits_no_rules_or_pending_changes(regions):
    account = users.create_user(user_id="alice")
    put(create("alice"), "of-first-alice")
    save_rule("first")
    delete()
    users.delete_user(account)
    users.create_user(user_id="alice")
    put(create("alice"), "of-second-alice")
    assert in_effect() == []
    save_rule("second", priority=9)
    assert sent() == {"of-first-alice": "first", "of-second-alice": "second"}


@pytest.mark.parametrize("kind", ["empty", "verify"])
def test_job_is_cancelled_when_another_account_has_its_bucket_name(rule, kind):
    job = controls.start(JobSpec(kind=kind, bucket=NAME, region=WEST * (kind == "verify")), "test")
    recreate_for("bob")
    turns.run_jobs([job])
    assert job.state == "cancelled"
    assert job.last_error.startswith("The bucket photos of alice was deleted, and another team")


def test_former_owners_paused_job_does_not_block_next_owners_job(rule):
    order = JobSpec(kind="empty", bucket=NAME)
    controls.pause(controls.start(order, "test"), author="ann")
    recreate_for("bob")
    assert controls.start(order, "test").state == "running"


def test_bandwidth_limit_and_read_through_ignore_other_owners_same_name_bucket(rule):
    bandwidth_limits.save_limit(scope="bucket", name=NAME, bytes_per_second=2048)
    allowed_buckets.save_offer(WEST, [NAME, f"{NAME}/alice"])
    for owner, applies in (("bob", False), ("alice", True)):
        recreate_for(owner)
        throttling.clear_limit_cache()
        assert bool(throttling.rule_limits(rule.to_rule())) == applies
        assert bool(allowed_buckets.source_regions(NAME, owner)) == applies


@pytest.mark.parametrize(("owner", "is_served"), [("alice", True), ("bob", False)])
def test_read_through_serves_only_a_bucket_of_the_same_owner(
    regions, rule, monkeypatch, owner, is_served
):
    def ask(region, path, question, *_):
        with regions.at(region):
            return getclosurevars(read_answers.handle_entry_request.function).nonlocals["function"](
                WEST, question
            )

    save_rule("first", read_through=True, sends_offer=False)
    monkeypatch.setattr(region_requests, "call_region", ask)
    with regions.at(WEST):
        entry, _, _ = remote_reads.find_remote_version([EAST], create(owner), "of-alice", None)
    assert (entry is not None) == is_served


def test_former_owners_delete_hold_does_not_affect_next_owner(rule, settings):
    def held_of(bucket, count):
        held_deletes.put_delete_guard(bucket, {"count": 1, "percent": 0}, author="ann")
        keys = [put(bucket, f"k{number}").key for number in range(count)]
        start = event_log.last_position(0)
        object_writes.delete_objects(bucket, [object_writes.DeleteRequest(key) for key in keys])
        deletes = [entry.event for entry in event_log.read_after(0, start, 10)]
        # The guard counts only deletes of objects that are older than its window.
        for key in keys:
            ObjectVersion.objects.filter(bucket=bucket, key=key).update(state="live", hlc=1)
        held = delete_counts.split_held_deletes(deletes, WEST)[1]
        ObjectVersion.objects.filter(bucket=bucket).delete()
        return len(held)

    assert held_of(stored.get_bucket(NAME), 2) == 2
    assert held_of(recreate_for("bob"), 1) == 0
    assert DeleteHold.objects.filter(state="held").count() == 1


@pytest.mark.parametrize(
    ("owner", "status", "label"),
    [("", "deleted", "Bucket deleted"), ("bob", "other_owner", "Bucket has another owner")],
)
def test_rule_of_deleted_bucket_is_flagged_and_blocks_nothing(
    rule, admin_client, owner, status, label
):
    delete()
    if owner:
        create(owner)
    changed = admin_client.patch("/api/rules/first/", {"bucket": NAME}, "application/json").json()
    assert (changed["owner"], changed["bucket_status"]) == ("alice", status)
    pages = "admin:replication_bucketreplicationconfig"
    assert label in admin_client.get(reverse(f"{pages}_changelist")).text
    page = admin_client.get(reverse(f"{pages}_change", args=[rule.pk])).text
    assert "The bucket photos of alice was deleted" in page
    exported = config.export()
    assert not exported.get("rules")
    assert not config.plan({"rules": {"first": {"bucket": NAME, "region": WEST}}}).changes
    region_writes.delete_region(region=rule.region)
    assert not BucketReplicationConfig.objects.exists()


def test_config_plan_warns_about_settings_of_former_owner(rule, admin_client):
    for account in ("alice", "bob"):
        users.ensure_account(account)
    bandwidth_limits.save_limit(scope="bucket", name=NAME, bytes_per_second=2048)
    file = {section: config.export()[section] for section in ("buckets", "rules", "bandwidth")}
    delete()
    assert config.plan(file).warnings == ()
    file["buckets"][NAME]["owner"] = "bob"
    planned = config.plan(file)
    assert [" has no effect" in line for line in planned.warnings] == [True, True]
    config.apply(planned, secret_of=str, author="ann")
    answer = admin_client.post("/api/config/plan/", {"configuration": file}, "application/json")
    assert answer.json()["warnings"] == list(planned.warnings)

    rule_writes.delete_rule(rule=rule)
    file["bandwidth"][f"bucket/{NAME}"]["bytes_per_second"] = 4096
    planned = config.plan(file)
    config.apply(planned, secret_of=str, author="ann")
    assert (planned.warnings, config.plan(file).warnings, in_effect()) == ((), (), ["first"])

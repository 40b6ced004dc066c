"""What a region keeps after another one has deleted it never gains readers."""

import json
import re

import pytest

from replication.log.receiving import copy_on_join
from replication.models import DeleteHold, ReplicationEventRecord
from replication.regions.delete_guard import held_deletes
from replication.regions.kept_back import marking
from rs3gw.s3.accounts import access_keys, users
from rs3gw.s3.models import AccessKey
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    AP,
    EU,
    US,
    VERSIONING,
    exchange_reports,
    mirror,
    pair,
    work,
)
from tests.simulation.regions.sites import SECRET, key_of

ALICE, BOB, ANYBODY = key_of("alice"), key_of("bob"), ""
SECRETS = ["a", "hidden/b", "hidden/c"]
LOCK = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
    "</ObjectLockConfiguration>"
)


@pytest.fixture(autouse=True)
def low_limit(settings):
    settings.RS3GW_DELETE_GUARD_COUNT = 1
    settings.RS3GW_DELETE_UNDO_PERIOD_SECONDS = 0


def allow(region, principal="*", actions=("s3:Get*", "s3:List*"), account="alice"):
    resources = ["arn:aws:s3:::files", "arn:aws:s3:::files/*"]
    statement = {
        "Effect": "Allow",
        "Principal": principal,
        "Action": actions,
        "Resource": resources,
    }
    policy = json.dumps({"Statement": [statement]})
    assert region.put("files", policy, {"policy": ""}, account) < 300


def listed(region, key, tag="Key", **query):
    return re.findall(f"<{tag}>([^<]+)<", region.s3(key, "GET", "/files", query).body.decode())


def readable(region, key):
    return [name for name in SECRETS if region.s3(key, "GET", f"/files/{name}").status == 200]


def fill(source, *others, is_versioned=False):
    assert source.put("files") == 200
    if is_versioned:
        assert source.put("files", VERSIONING, {"versioning": ""}) == 200
    for name in [*SECRETS, "stays"]:
        assert source.put(f"files/{name}", "text") == 200
    work(source, *others)


def delete_secrets(source, *others):
    for name in SECRETS:
        assert source.delete(f"files/{name}") == 204
    work(source, *others)


def delete_bucket(source, *others):
    delete_secrets(source, *others)
    assert source.delete("files/stays") == source.delete("files") == 204
    work(source, *others)


def create_public_bucket(source, *others):
    assert source.put("files") == source.put("files/stays", "new") == 200
    allow(source)
    work(source, *others)


def assert_only_the_owner_has_secrets(region):
    assert readable(region, ALICE)
    assert listed(region, ALICE) == [*readable(region, ALICE), "stays"]
    for key in (ANYBODY, BOB):
        assert readable(region, key) == []
        assert region.s3(key, "GET", "/files/stays").status == 200
        assert listed(region, key) == listed(region, key, **{"max-keys": "1"}) == ["stays"]
        assert listed(region, key, "Prefix", delimiter="/") == []


def decide(region, decision):
    with region.entered():
        decision(DeleteHold.objects.get(), author="admin")


def add_rule(source, region=EU, **options):
    source.api("POST", "rules/", {"name": "r", "bucket": "files", "region": region, **options})


def fail_over(us, eu):
    eu.api("POST", "failover/promote", {"region": EU, "other_region": US, "force": True})
    exchange_reports((eu, US), (us, EU))
    work(us, eu)


@pytest.mark.parametrize("is_versioned", [False, True])
def test_later_policy_does_not_open_held_deletes(regions, is_versioned):
    us, eu = regions
    mirror(us, eu)
    fill(us, eu, is_versioned=is_versioned)
    delete_secrets(us, eu)
    allow(us)
    work(us, eu)
    assert_only_the_owner_has_secrets(eu)


def test_reader_from_before_the_delete_keeps_access(regions):
    us, eu = regions
    mirror(us, eu)
    fill(us, eu)
    allow(us, {"AWS": "arn:aws:iam::bob:root"})
    delete_secrets(us, eu)
    allow(us)
    work(us, eu)
    assert readable(eu, BOB) == readable(eu, ALICE) != readable(eu, ANYBODY) == []
    assert listed(eu, BOB) == listed(eu, ALICE)
    with eu.entered():
        assert "iam::bob" in json.dumps(copy_on_join.control_snapshot()), "new nodes learn it"


@pytest.mark.parametrize("is_rejected", [False, True])
def test_public_bucket_of_the_same_name_does_not_open_the_deleted_one(regions, is_rejected):
    us, eu = regions
    mirror(us, eu)
    fill(us, eu)
    delete_bucket(us, eu)
    create_public_bucket(us, eu)
    if is_rejected:
        decide(eu, held_deletes.reject_deletes)
        work(us, eu)
    assert_only_the_owner_has_secrets(eu)
    assert readable(us, ANYBODY) == []


def test_deleted_bucket_stays_closed_if_its_deletes_never_arrived(regions):
    us, eu = regions
    fill(us)
    add_rule(us)
    work(us, eu)
    us.rest("DELETE", "rules/r/")
    delete_bucket(us, eu)
    create_public_bucket(us)
    add_rule(us, filter={"prefix": "stays"})
    work(us, eu)
    assert_only_the_owner_has_secrets(eu)


@pytest.mark.parametrize("is_versioned", [False, True])
def test_rule_without_deletes_opens_only_what_its_source_still_has(
    regions, new_region, is_versioned
):
    us, eu = regions
    pair(eu, ap := new_region(AP))
    fill(us, is_versioned=is_versioned)
    add_rule(us, delete_markers=False, version_deletes=False)
    work(us, eu)
    add_rule(eu, AP, forwards=True)
    work(eu, ap)
    delete_secrets(us, eu, ap)
    allow(us)
    work(us, eu, ap)
    for region in (eu, ap):
        assert readable(region, ALICE) == SECRETS
        assert_only_the_owner_has_secrets(region)


@pytest.mark.parametrize(
    ("gap", "copies_deletes", "is_versioned"),
    [("pause", False, False), ("off", False, False), ("off", False, True), ("off", True, False)],
)
def test_deletes_from_a_gap_in_the_rule_are_closed_after_it(
    regions, gap, copies_deletes, is_versioned
):
    us, eu = regions
    fill(us, is_versioned=is_versioned)
    add_rule(us, delete_markers=copies_deletes, version_deletes=copies_deletes)
    # Another rule moves the lanes past the deletes.
    assert us.put("other") == 200
    add_rule(us, name="other", bucket="other")
    work(us, eu)

    def switch(*, is_on):
        if gap == "pause":
            us.api("POST", "rules/r/resume/" if is_on else "rules/r/pause/")
        else:
            us.api("PATCH", "rules/r/", {"is_enabled": is_on})

    switch(is_on=False)
    delete_secrets(us, eu)
    if gap == "off":
        # The log keeps nothing for a rule that is off.
        with us.entered():
            ReplicationEventRecord.objects.filter(key__in=SECRETS).delete()
    allow(us)
    switch(is_on=True)
    work(us, eu)
    assert_only_the_owner_has_secrets(eu)


@pytest.mark.parametrize("protection", ["history", "legal hold"])
def test_protected_version_is_not_opened(regions, protection):
    us, eu = regions
    fill(us, is_versioned=True)
    add_rule(us)
    work(us, eu)
    version = {"versionId": listed(us, ALICE, "VersionId", versions="")[0]}
    if protection == "history":
        eu.api("PUT", "buckets/files/history/", {"days": 30})
    else:
        assert eu.put("files", LOCK, {"object-lock": ""}) == 200
        hold = "<LegalHold><Status>ON</Status></LegalHold>"
        assert eu.put("files/a", hold, {"legal-hold": ""}) == 200
    assert us.delete("files/a", version) == 204
    allow(us)
    work(us, eu)
    assert eu.s3(ALICE, "GET", "/files/a", version).status == 200
    assert eu.s3(ANYBODY, "GET", "/files/a", version).status == 403
    assert listed(eu, ANYBODY, versions="") == listed(us, ANYBODY, versions="")


def test_after_a_fail_over_only_the_owners_copy_opens_an_object(regions):
    us, eu = regions
    mirror(us, eu)
    fill(us, eu)
    delete_secrets(us, eu)
    fail_over(us, eu)
    name, public = readable(eu, ALICE)[0], {"x-amz-acl": "public-read"}
    for path in ("/files", f"/files/{name}"):
        assert eu.s3(ALICE, "PUT", path, {"acl": ""}, headers=public).status == 200
    allow(eu, actions=["s3:*"])
    assert_only_the_owner_has_secrets(eu)
    source = {"x-amz-copy-source": f"files/{name}"}
    assert eu.s3(BOB, "PUT", "/files/copy", headers=source).status == 403
    assert eu.s3(ALICE, "PUT", "/files/copy", headers=source).status == 200
    assert eu.s3(ANYBODY, "GET", "/files/copy").status == 200


def test_bucket_created_again_after_a_fail_over_does_not_open_the_deleted_one(regions):
    us, eu = regions
    mirror(us, eu)
    fill(us, eu)
    fail_over(us, eu)
    delete_bucket(eu, us)
    create_public_bucket(eu, us)
    assert_only_the_owner_has_secrets(us)


def test_private_bucket_created_after_a_fail_over_does_not_get_the_old_policy(regions):
    us, eu = regions
    mirror(us, eu)
    create_public_bucket(us, eu)
    fail_over(us, eu)
    delete_bucket(eu, us)
    fill(eu, us)
    assert (readable(us, ALICE), readable(us, ANYBODY)) == (SECRETS, [])


def test_other_account_that_takes_the_name_gets_nothing(regions):
    us, eu = regions
    mirror(us, eu)
    fill(us, eu)
    delete_bucket(us, eu)
    assert us.put("files", account="bob") == 200
    allow(us, account="bob")
    work(us, eu)
    assert readable(eu, BOB) == listed(eu, BOB) == readable(eu, ANYBODY) == []


def test_new_account_with_the_owners_name_gets_nothing(regions):
    us, eu = regions
    mirror(us, eu)
    fill(us, eu)
    delete_bucket(us, eu)
    with us.entered():
        access_keys.delete_access_key(AccessKey.objects.get(access_key_id=ALICE))
        users.delete_user(users.get_user("alice"))
        users.create_user(user_id="alice")
        key = key_of("alice", "new")
        access_keys.create_access_key(owner="alice", access_key_id=key, secret_key=SECRET)
    work(us, eu)
    assert eu.s3(key, "GET", "/").status == 200
    assert readable(eu, key) == listed(eu, key) == []


@pytest.mark.parametrize("decision", [held_deletes.reject_deletes, held_deletes.release_deletes])
def test_regions_give_the_same_access_after_a_decision(regions, decision):
    us, eu = regions
    mirror(us, eu, writes="both")
    fill(us, eu, is_versioned=True)
    delete_secrets(us, eu)
    decide(eu, decision)
    allow(us)
    work(us, eu)
    assert readable(eu, ANYBODY) == readable(us, ANYBODY) == readable(us, ALICE)
    assert listed(eu, ANYBODY, versions="") == listed(eu, ALICE, versions="")


def test_deletes_held_before_807d75d1_get_their_marks(regions, monkeypatch):
    us, eu = regions
    mirror(us, eu)
    fill(us, eu)
    with monkeypatch.context() as patch:
        patch.setattr(marking, "mark_versions", lambda _: None)
        delete_secrets(us, eu)
    with eu.entered():
        held_deletes.apply_decisions()
    allow(us)
    work(us, eu)
    assert_only_the_owner_has_secrets(eu)

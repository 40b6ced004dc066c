"""A bucket setting that cannot act says so when it is saved, on the page, and by REST."""

import json

import pytest
from django.test import RequestFactory

from cluster import selectors as cluster
from replication.log.writes import bucket_writes
from replication.models import RegionKind, ReplicationRegion, StorageClass
from rs3gw.common import cache
from rs3gw.kms import services as keys
from rs3gw.s3 import views
from rs3gw.s3.accounts import users
from rs3gw.storage.core.quotas import Quota
from rs3gw.storage.models import Bucket
from tests.integration.admin_messages import said_after
from tests.integration.s3.in_process import client_of_views

RULE = {"rule_id": "old", "is_enabled": "on"}
VERSIONING = ("versioning", {"is_on": "on"})
READ = {
    "Effect": "Allow",
    "Principal": "*",
    "Action": "s3:GetObject",
    "Resource": "arn:aws:s3:::photos/*",
}
PUBLIC = ("policy", {"text": json.dumps({"Version": "2012-10-17", "Statement": [READ]})})
RESTRICT = ("public_access_block", {"restrict_public_buckets": "on"})
QUORUM = {"write": "quorum", "read": "latest", "degrade_after_seconds": 0}


@pytest.fixture
def save(console, bucket):
    def post(name, fields, bucket="photos"):
        return said_after(console, f"/admin/buckets/setting/?bucket={bucket}&name={name}", fields)

    return post


def anonymous_status(path):
    return views.endpoint(RequestFactory().head(path, RAW_URI=path)).status_code


def rest_warnings(console, name):
    return " ".join(console.get(f"/api/buckets/photos/settings/{name}/").json().get("warnings", []))


@pytest.mark.parametrize(
    ("before", "setting", "warning"),
    [
        (None, ("lifecycle", RULE | {"older_days": 7}), "versioning is off"),
        (None, ("lifecycle", RULE | {"days": 7, "start": "/logs/"}), "begin with /"),
        (None, ("lifecycle", RULE | {"days": 7, "start": "logs/ "}), "space or a quote"),
        (None, ("lifecycle", RULE | {"days": 7, "start": '"logs/"'}), "space or a quote"),
        (None, ("backpressure", {"hard_age_seconds": "10 min"}), "hard limit has no effect"),
        (VERSIONING, ("lifecycle", RULE | {"days": 7}), "frees no space"),
        (("history", {"days": 30}), ("lifecycle", RULE | {"older_days": 7}), "keeps them longer"),
        (RESTRICT, PUBLIC, "admits nobody outside"),
        (PUBLIC, ("public_access_block", {"block_public_policy": "on"}), "stays public"),
        (None, ("cors", {"origins": "https://App.test", "methods": "GET"}), "No browser sends"),
        (None, ("website_domain", {"domain": "www.example.com"}), "until you publish"),
        (None, ("consistency", QUORUM), "has one node"),
    ],
)
def test_setting_without_its_effect_is_saved_with_a_warning(
    console, save, before, setting, warning
):
    if before:
        assert save(*before).startswith("success: Saved")
    said = save(*setting)
    assert said.startswith("warning: Saved") and warning in said
    assert warning in rest_warnings(console, setting[0])
    assert warning in console.get("/admin/buckets/settings/?bucket=photos").text


def test_settings_that_work_get_no_warning(save):
    for setting in (
        VERSIONING,
        ("lifecycle", RULE | {"days": 7, "older_days": 7}),
        ("lifecycle", RULE | {"rule_id": "logs", "start": "logs/", "days": 1}),
        ("public_access_block", {"block_public_acls": "on"}),
        PUBLIC,
        ("quota", {"quota_objects": 5}),
        ("history", {"days": "1 week"}),
        ("backpressure", {"soft_age_seconds": "1 min"}),
        ("backpressure", {"policy": "reject", "hard_age_seconds": "10 min"}),
        ("delete_guard", {"percent": "10 %"}),
        ("logging", {"bucket": "photos", "prefix": "logs/"}),
    ):
        assert save(*setting).startswith("success: Saved"), setting


def test_saving_names_the_other_setting_that_loses_its_effect(save, bucket, put_object):
    put_object(bucket, "a")
    save(*PUBLIC)
    assert anonymous_status("/photos/a") == 200
    assert "Policy: The policy admits nobody" in save(*RESTRICT)
    assert anonymous_status("/photos/a") == 403
    assert save(*VERSIONING) == "success: Saved: Versioning."


def test_public_grants_are_reported_as_active_or_ignored(save):
    client_of_views().put_bucket_acl(Bucket="photos", ACL="public-read")
    assert "stays public" in save("public_access_block", {"block_public_acls": "on"})
    assert anonymous_status("/photos") == 200
    assert "grants have no effect" in save("public_access_block", {"ignore_public_acls": "on"})


def test_exceeded_quota_warns_of_uploads_and_logs(save, bucket, put_object):
    put_object(bucket, "a")
    put_object(bucket, "b")
    assert "already holds more" in save("quota", {"quota_objects": 1})
    assert "Logs are dropped" in save("logging", {"bucket": "photos"})


def test_quota_above_that_of_the_team_gets_a_warning(save):
    users.update_user(users.create_user(user_id="web"), quota=Quota(objects=5))
    bucket_writes.create_bucket(name="site", owner="web")
    assert "has a smaller quota" in save("quota", {"quota_objects": 9}, "site")


def test_logs_into_a_read_only_copy_get_a_warning(console, save):
    bucket_writes.create_bucket(name="logs", owner="root")
    save("logging", {"bucket": "logs"})
    Bucket.objects.filter(name="logs").update(writes_held_for="eu-west-1")
    cache.invalidate()
    assert "read-only copy" in rest_warnings(console, "logging")


def test_write_mode_that_needs_missing_nodes_gets_a_warning(console, save, monkeypatch):
    save("consistency", QUORUM)
    monkeypatch.setattr(cluster, "quorum_size", lambda: 3)
    assert "Writes fail now" in rest_warnings(console, "consistency")


def test_transition_that_moves_nothing_gets_a_warning(console, bucket):
    cold = [{"Days": 3, "StorageClass": "GLACIER"}]
    rules = {"Rules": [{"Status": "Enabled", "Filter": {}, "Transitions": cold}]}
    client_of_views().put_bucket_lifecycle_configuration(
        Bucket="photos", LifecycleConfiguration=rules
    )
    assert "no endpoint" in rest_warnings(console, "lifecycle")
    StorageClass.objects.create(name="GLACIER", uid="1", brings_back=True)
    cache.invalidate()
    assert "brought back" in rest_warnings(console, "lifecycle")
    ReplicationRegion.objects.create(name="cold", kind=RegionKind.S3, is_enabled=False)
    StorageClass.objects.update(brings_back=False, endpoint="cold")
    assert "endpoint cold is paused" in rest_warnings(console, "lifecycle")
    url = f"/admin/replication/storageclass/{StorageClass.objects.get().pk}/change/"
    said = said_after(console, url, {"brings_back": "on"})
    assert said.startswith("warning: Saved") and "endpoint cold is paused" in said


def test_disabled_default_key_gets_a_warning(console, save):
    assert save("encryption", {"is_on": "on", "key": "alias/aws/s3"}).startswith("success")
    client_of_views().put_object(Bucket="photos", Key="a", Body=b"a")
    keys.change(keys.get("root", "default"), is_enabled=False, author="")
    assert "uploads fail" in rest_warnings(console, "encryption")

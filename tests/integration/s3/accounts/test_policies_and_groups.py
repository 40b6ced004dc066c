"""Named policies, groups and limited keys: what they allow, and how administrators manage them."""

import json
from importlib import import_module

import pytest
from django.apps import apps
from django.contrib.auth import get_user_model
from django.urls import reverse

from replication.log import registers
from replication.log.writes.register_writes import write_register
from rs3gw.config import services as config
from rs3gw.config.core.document import BadConfiguration
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role
from rs3gw.s3.accounts import access_keys, groups_and_policies, users
from rs3gw.s3.models import AccessKey, S3Group, S3Policy, S3User
from tests.integration.rest_requests import send
from tests.integration.s3.in_process import client_with
from tests.integration.s3.sample_policies import (
    EVERYTHING,
    READ,
    WRITE,
    allowed,
    client_of,
    outcome,
    policy,
)


@pytest.fixture(autouse=True)
def shop(bucket, put_object):
    put_object(bucket, "cat")
    groups_and_policies.put_policy("read", READ)
    return users.create_user(user_id="shop", account_id="root")


def test_user_has_its_attached_policies_and_those_of_its_enabled_groups(api):
    s3 = client_of("shop")
    for method, path, body, expected in [
        ("put", "s3-policies/write", {"policy": WRITE}, set()),
        ("put", "s3-groups/Photo editors", {"attached_policies": ["write"]}, set()),
        ("post", "s3-policies/read/attach", {"user": "shop"}, {"read"}),
        ("post", "s3-groups/Photo editors/add", {"user": "shop"}, {"read", "write"}),
        ("put", "s3-groups/Photo editors", {"is_enabled": False}, {"read"}),
        ("put", "s3-groups/Photo editors", {"is_enabled": True}, {"read", "write"}),
        ("put", "s3-policies/write", {"policy": policy("s3:*", effect="Deny")}, set()),
        ("post", "s3-groups/Photo editors/remove", {"user": "shop"}, {"read"}),
        ("post", "s3-policies/read/detach", {"user": "shop"}, set()),
        ("patch", "s3-users/shop", {"attached_policies": ["read"]}, {"read"}),
    ]:
        assert send(api, method, f"/api/{path}", body).status_code in (200, 204)
        assert allowed(s3) == expected, (path, body)


@pytest.mark.parametrize(
    ("method", "path", "body", "words"),
    [
        ("put", "s3-policies/bad", {"policy": "{}"}, "Missing required field"),
        ("put", "s3-groups/new", {"attached_policies": ["nope"]}, "no policy nope"),
        ("put", "s3-groups/new", {"members": ["nobody"]}, "no user nobody"),
        ("put", "s3-groups/new", {"members": ["root"]}, "root is a team"),
        ("post", "s3-policies/read/attach", {}, "either a user or a group"),
        ("patch", "s3-users/shop", {"groups": ["nope"]}, "no group nope"),
        ("delete", "s3-policies/read", None, "from group staff"),
        ("delete", "s3-groups/staff", None, "first: shop"),
    ],
)
def test_refused_change_gives_reason_and_changes_nothing(api, method, path, body, words):
    groups_and_policies.put_group("staff", attached_policies=["read"], members=["shop"])
    before = config.export()

    answer = send(api, method, f"/api/{path}", body)

    assert answer.status_code in (400, 404, 409)
    assert words in answer.content.decode()
    assert config.export() == before


def test_form_encoded_update_keeps_omitted_fields(api):
    groups_and_policies.put_group("staff", attached_policies=["read"])
    s3, form = client_of("shop", access_key_id="KEY"), "application/x-www-form-urlencoded"

    api.patch("/api/s3-users/shop", "groups=staff", form)
    api.patch("/api/access-keys/KEY", f"policy={READ}", form)
    api.put("/api/s3-groups/staff", "members=shop", form)

    assert allowed(s3) == {"read"}


def test_user_with_deleted_attached_policy_is_denied_everything(shop):
    users.put_user_policy(shop, "all", EVERYTHING)
    users.update_user(shop, attached_policies=["read"])
    write_register(registers.kind_of(groups_and_policies.POLICY_SCOPE), "read", None)

    assert allowed(client_of("shop")) == set()


def test_access_key_policy_only_restricts_access_and_survives_rotation(shop):
    users.update_user(shop, attached_policies=["read"])
    old, _ = access_keys.create_access_key(policy=READ)
    key, secret = access_keys.rotate_access_key(old, overlap_seconds=0)
    s3 = client_with(key.access_key_id, secret)

    assert allowed(client_of("shop", policy=EVERYTHING)) == allowed(s3) == {"read"}
    assert outcome(s3.delete_bucket_policy, Bucket="photos") == "AccessDenied"
    assert outcome(s3.create_bucket, Bucket="more") == "AccessDenied"
    access_keys.set_access_key_policy(key, "")
    assert allowed(s3) == {"read", "write"}


def test_migration_applies_policies_that_were_stored_but_ignored(shop):
    groups_and_policies.put_policy("no-write", policy("s3:PutObject", effect="Deny"))
    groups_and_policies.put_group("staff", attached_policies=["no-write"], members=["shop"])
    users.put_user_policy(shop, "write", WRITE)
    users.update_user(shop, attached_policies=["read"])
    user, limited = client_of("shop"), client_of("root", policy=READ)
    key_id = AccessKey.objects.get(policy=READ).access_key_id
    for kind, name, fields in (
        (users.USERS, "shop", {"account_id": "(limited)", "limited_account": "root"}),
        (access_keys.KEYS, key_id, {"owner": "(limited)", "limited_owner": "root"}),
    ):
        write_register(kind, name, kind.read(name) | fields)
    assert allowed(user) == allowed(limited) == {"read"}
    S3User.objects.filter(pk=shop.pk).update(
        account_id="(limited)", groups=[], attached_policies=[]
    )
    AccessKey.objects.filter(policy=READ).update(owner="(limited)", policy="")

    import_module("rs3gw.s3.migrations.0008_received_limits").apply_limits(apps, None)

    assert allowed(user) == allowed(limited) == {"read"}


def test_configuration_creates_exports_and_prunes_policies_and_groups():
    wanted = {
        "policies": {"write": {"policy": json.loads(WRITE)}},
        "groups": {"staff": {"attached_policies": ["write"]}},
        "users": {"root": {}, "app": {"account_id": "root", "groups": ["staff"]}},
        "access_keys": {"KEY": {"policy": json.loads(READ), "secret_from_env": "SECRET"}},
    }
    config.apply(config.plan(wanted, is_pruning=True), secret_of=lambda _: "s" * 8, author="")

    assert config.plan(wanted).changes == ()
    assert allowed(client_of("app")) == {"write"}
    assert allowed(client_with("KEY", "s" * 8)) == {"read"}
    with pytest.raises(BadConfiguration, match="its groups include staff"):
        config.plan({"groups": {}}, is_pruning=True)
    config.apply(config.plan(dict.fromkeys(wanted), is_pruning=True), secret_of=str, author="")
    assert config.export()["policies"] == config.export()["groups"] == {}


def test_admin_manages_policies_and_groups(console, shop):
    console.post(reverse("admin:s3_s3policy_add"), {"name": "write", "document": WRITE})
    group = {"name": "staff", "attached_policies": "write", "members": "shop", "is_enabled": "on"}
    console.post(reverse("admin:s3_s3group_add"), group)
    s3 = client_of("shop")
    assert allowed(s3) == {"write"}
    assert b"group staff" in console.get(reverse("admin:access")).content
    assert (
        b"Allow s3:PutObject on *" in console.get(reverse("admin:s3_s3policy_changelist")).content
    )

    console.post(reverse("admin:s3_s3user_change", args=[shop.pk]), {"attached_policies": "read"})
    assert allowed(s3) == {"read"}


def test_operator_has_read_only_access_to_policies_and_groups(client):
    groups_and_policies.put_group("staff", attached_policies=["read"], members=["shop"])
    person = get_user_model().objects.create_user("operator", is_staff=True)
    people.set_role(person, Role.OPERATOR)
    client.force_login(person)

    for model, path, words in [(S3Policy, "policies", b"GetObject"), (S3Group, "groups", b"shop")]:
        url = reverse(f"admin:s3_{model._meta.model_name}_change", args=[model.objects.get().pk])
        assert words in client.get(url).content
        assert client.post(url, {}).status_code == 403
        assert send(client, "put", f"/api/s3-{path}/new", {}).status_code == 403

"""Policies with unknown names on every way in, and those that were stored before the check."""

import json

import pytest
from django.urls import reverse

from replication.log.writes import bucket_writes, register_writes
from rs3gw.config import services as config
from rs3gw.config.core.document import BadConfiguration
from rs3gw.s3.accounts import access_keys, groups_and_policies, users
from rs3gw.s3.models import AccessKey, S3Policy


def document(action, **more):
    return {"Statement": [{"Effect": "Deny", "Action": action, "Resource": "*", **more}]}


WRONG = json.dumps(document("s3:DeleteObjects"))
WRONG_FOR_BUCKET = json.dumps(document("s3:DeleteObjects", Principal="*"))
VPC = {"Condition": {"StringEquals": {"aws:SourceVpce": "vpce-1"}}}
HINT = "Did you mean s3:DeleteObject?"
BUCKET_PATH = "/api/buckets/photos/settings/policy/"
WAYS = [
    ("put", "/api/s3-policies/p/", "policy", "warnings"),
    ("put", "/api/s3-users/shop/policies/p/", "policy", "warnings"),
    ("post", "/api/access-keys/", "policy", "policy_warnings"),
    ("put", BUCKET_PATH, "document", "warnings"),
]


@pytest.fixture(autouse=True)
def shop(bucket):
    return users.create_user(user_id="shop", account_id="root")


@pytest.fixture
def stored(bucket, shop):
    """Store wrong policies as they arrive from a member that does not check them."""
    register_writes.write_register(groups_and_policies.POLICIES, "old", {"document": WRONG})
    value = users.USERS.read("shop")
    register_writes.write_register(users.USERS, "shop", {**value, "policies": {"old": WRONG}})
    access_keys.create_access_key(owner="shop", policy=WRONG, stored_policy=WRONG)
    bucket_writes.put_bucket_setting(bucket=bucket, name="policy", value=WRONG_FOR_BUCKET)


@pytest.mark.parametrize(("method", "path", "field", "warnings"), WAYS)
def test_rest_refuses_unknown_policy_action_and_warns_of_unset_condition_key(
    api, method, path, field, warnings
):
    def save(action, **more):
        more |= {"Principal": "*"} if "buckets" in path else {}
        body = {field: json.dumps(document(action, **more))}
        return getattr(api, method)(path, body, content_type="application/json")

    refused = save("s3:DeleteObjects")
    assert (refused.status_code, HINT in refused.text) == (400, True)
    [warning] = save("s3:DeleteObject", **VPC).json()[warnings]
    assert "aws:SourceVpce is never set here" in warning
    [warning] = save("s3:DeleteObjects", Effect="Allow").json()[warnings]
    assert HINT in warning


def test_config_file_policy_errors_give_line_number_and_warnings_are_reported():
    text = "policies:\n  p:\n    policy:\n      Statement:\n        - Effect: Deny\n"
    text += "          Resource: '*'\n          Action: s3:DeleteObjects\n"
    with pytest.raises(BadConfiguration, match=r"(?is)(?=.*line 7).*Did you mean s3:DeleteObject"):
        config.plan_file(text)
    [warning] = config.plan({"policies": {"p": {"policy": document("s3:*", **VPC)}}}).warnings
    assert "aws:SourceVpce" in warning
    [warning] = config.plan_file(text.replace("Deny", "Allow")).warnings
    assert HINT in warning


def test_admin_saves_unknown_action_of_an_allow_and_warns_on_the_next_page(admin_client, shop):
    text = WRONG.replace("Deny", "Allow")
    users.put_user_policy(shop, "own", json.dumps(document("s3:*")))
    for url, fields in (
        (reverse("admin:s3_s3user_change", args=[shop.pk]), {"policy:own": text}),
        (reverse("admin:s3_s3policy_add"), {"name": "p", "document": text}),
        (reverse("admin:s3_accesskey_add"), {"name": "k", "user": "shop", "policy": text}),
    ):
        assert HINT in admin_client.post(url, fields, follow=True).text, url
    assert users.get_user("shop").policies["own"] == text
    assert S3Policy.objects.get().document == AccessKey.objects.get().policy == text


def test_stored_invalid_policies_do_not_block_other_changes(stored, api, admin_client):
    exported = config.export()
    exported["users"]["shop"]["display_name"] = "Shop"
    plan = config.plan(exported)
    config.apply(plan, secret_of=lambda name: None, author="")
    assert len(plan.changes) == 1
    access_keys.rotate_access_key(AccessKey.objects.get(), overlap_seconds=0)
    body = {"document": WRONG_FOR_BUCKET}
    assert api.put(BUCKET_PATH, body, content_type="application/json").status_code == 200
    url = reverse("admin:s3_s3user_change", args=[users.get_user("shop").pk])
    assert admin_client.post(url, {"display_name": "New", "policy:old": WRONG}).status_code == 302
    url = reverse("admin:s3_s3policy_change", args=[S3Policy.objects.get().pk])
    assert admin_client.post(url, {"document": WRONG}).status_code == 302
    assert HINT in admin_client.post(url, {"document": WRONG.replace("*", "arn:*")}).text


def test_admin_flags_stored_policies_with_ineffective_statements(stored, admin_client):
    lists = ("access", "s3_s3policy_changelist", "s3_accesskey_changelist")
    for name in (*lists, "buckets"):
        assert "A statement never matches" in admin_client.get(reverse(f"admin:{name}")).text, name
    for url in (
        reverse("admin:access-user", query={"user": "shop"}),
        reverse("admin:bucket-settings", query={"bucket": "photos"}),
        BUCKET_PATH,
        reverse("admin:s3_s3policy_change", args=[S3Policy.objects.get().pk]),
        reverse("admin:s3_accesskey_change", args=[AccessKey.objects.get().pk]),
    ):
        assert HINT in admin_client.get(url).text

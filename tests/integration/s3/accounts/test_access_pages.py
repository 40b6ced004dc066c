"""Users and their access keys: creation, rotation with an overlap, and revocation."""

from datetime import timedelta

import pytest
from django.urls import reverse

from rs3gw.common import clock, process_state
from rs3gw.common.cache import forget
from rs3gw.s3.accounts import access_keys, last_use, users
from rs3gw.s3.models import AccessKey, S3User

HOUR = timedelta(hours=1)


@pytest.fixture(autouse=True)
def _clear_caches():
    forget()
    yield
    forget()


def at(page, **query):
    return reverse(f"admin:{page}", query=query)


def test_user_policy_and_key_are_created_in_one_step(console):
    given = {"display_name": "Backup", "user_id": "backup", "account": "root", "bucket": "photos"}
    page = console.post(at("access-new"), {**given, "may": "read-write"}).content.decode()
    key = AccessKey.objects.get(owner="backup")
    assert key.access_key_id in page and access_keys.decrypt_secret(key) in page
    assert "Read and write: photos" in console.get(at("access")).content.decode()
    refused = console.post(at("access-new"), {**given, "may": "read-only", "bucket": "No"})
    assert "3 to 63 characters" in refused.content.decode()


def test_rotated_key_is_accepted_until_its_overlap_expires(console):
    old, _ = access_keys.create_access_key(name="laptop")
    page = console.post(
        at("access-key", key=old.access_key_id), {"action": "rotate", "overlap": "86400"}
    )
    new = AccessKey.objects.exclude(pk=old.pk).get()
    old.refresh_from_db()
    assert new.access_key_id in page.content.decode() and new.name == "laptop"
    assert timedelta(hours=23) < old.ends_at - clock.utcnow() <= timedelta(days=1)
    assert "Ends in" in console.get(at("access-user", user="root")).content.decode()
    access_keys.set_access_key_expiry(old, clock.utcnow() - HOUR)
    old.refresh_from_db()
    assert set(access_keys.usable_keys()) == {new}
    with pytest.raises(access_keys.AccessKeyError, match="is not in use"):
        access_keys.rotate_access_key(old, overlap_seconds=0)
    console.post(at("access-key", key=old.access_key_id), {"action": "enable"})
    assert set(access_keys.usable_keys()) == {new, old}


def test_key_is_rotated_and_revoked_by_rest(console):
    key, _ = access_keys.create_access_key()
    url = f"/api/access-keys/{key.access_key_id}/"
    made = console.post(f"{url}rotate/", {"overlap_seconds": 0}, content_type="application/json")
    assert made.status_code == 201 and len(made.json()["secret_key"]) == 40
    assert console.get(url).json()["ends_at"] is not None
    console.patch(url, {"ends_at": None}, content_type="application/json")
    assert access_keys.usable_keys().count() == 2


def test_last_use_of_key_is_shared_with_every_node(node):
    key, _ = access_keys.create_access_key()
    process_state.reset()
    last_use.record_use(key.access_key_id)
    told = last_use.SECTION.produce()
    assert list(told) == [key.access_key_id]
    AccessKey.objects.update(last_used_at=None)
    future = clock.now_ms() + 3_600_000
    last_use.SECTION.receive("node-2", {"odd": "text"})
    last_use.SECTION.receive("node-2", {**told, "unknown": 5})
    last_use.SECTION.receive("node-2", {key.access_key_id: future})
    last_use.SECTION.receive("node-2", {key.access_key_id: 5})
    key.refresh_from_db()
    assert clock.to_ms(key.last_used_at) == told[key.access_key_id]


def test_users_are_disabled_and_given_policies_on_their_page(console):
    users.create_user(user_id="alice", account_id="root", display_name="<b>Alice</b>")
    page = at("access-user", user="alice")
    assert "&lt;b&gt;Alice" in console.get(page).content.decode()
    console.post(page, {"action": "grant", "may": "read-only", "bucket": ""})
    assert list(S3User.objects.get(user_id="alice").policies) == ["read-only"]
    console.post(page, {"action": "revoke", "policy": "read-only"})
    console.post(page, {"action": "disable"})
    alice = S3User.objects.get(user_id="alice")
    assert alice.policies == {} and not alice.is_enabled

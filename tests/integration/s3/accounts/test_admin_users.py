"""Accounts and users in the admin: made, changed, disabled, deleted."""

import pytest
from django.contrib.auth.models import Permission
from django.urls import reverse

from replication.models.register import RegisterRevision
from rs3gw.common.cache import forget
from rs3gw.s3.accounts import access_keys, cached_users
from rs3gw.s3.accounts import users as accounts_users
from rs3gw.s3.models import AccessKey, S3User

POLICY = '{ "Statement": [{"Effect": "Allow",\n "Action": "s3:*", "Resource": "*"}] }\n'
NOTHING_NEW = {"new_policy_name": "", "new_policy": ""}
LIST = "admin:s3_s3user_changelist"


@pytest.fixture(autouse=True)
def _clear_caches():
    forget()
    yield
    forget()


@pytest.fixture
def alice(node):
    return accounts_users.create_user(
        user_id="alice", display_name="Alice", email="alice@example.com"
    )


def add(console, **fields):
    given = {"user_id": "", "account": "", "display_name": "", "email": ""} | fields
    return console.post(reverse("admin:s3_s3user_add"), given)


def url_of(user, page="change"):
    return reverse(f"admin:s3_s3user_{page}", args=[user.pk])


def change(console, user, **fields):
    known = {"display_name": user.display_name, "email": user.email} | NOTHING_NEW
    answer = console.post(url_of(user), known | fields)
    user.refresh_from_db()
    return answer


def act(console, action, *users):
    data = {"action": action, "_selected_action": [user.pk for user in users]}
    return console.post(reverse(LIST), data, follow=True)


def test_account_and_its_user_are_created(console):
    answer = add(console, user_id="alice", display_name="Alice", email="Alice@example.com")
    add(console, user_id="bob", account="alice")

    assert answer.status_code == 302
    assert cached_users.find_user("alice").email == "alice@example.com"
    assert cached_users.account_of("bob") == "alice"
    authors = RegisterRevision.objects.filter(register__scope="s3_user").values_list(
        "author", flat=True
    )
    assert set(authors) == {"olga"}


def test_user_id_is_generated_when_omitted(console):
    add(console, display_name="Somebody")

    assert len(S3User.objects.get(display_name="Somebody").user_id) == 64


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"user_id": "a/b"}, "Try a-b."),
        ({"user_id": "alice"}, "already exists"),
        ({"user_id": "carol", "email": "alice@example.com"}, "belongs to alice"),
        ({"user_id": "carol", "email": "nobody"}, "looks like"),
        ({"user_id": "carol", "display_name": "a\x07b"}, "printable"),
        ({"user_id": "carol", "account": "bob"}, "Select a valid choice"),
    ],
)
def test_invalid_user_shows_form_error(console, alice, fields, reason):
    accounts_users.create_user(user_id="bob", account_id="alice")
    answer = add(console, **fields)

    assert answer.status_code == 200
    assert reason in answer.content.decode()
    assert not S3User.objects.filter(user_id="carol").exists()


def test_editing_name_and_email_leaves_policies_unchanged(console, alice):
    accounts_users.put_user_policy(alice, "read", POLICY)
    alice.refresh_from_db()
    # A browser sends each end of a line as two characters.
    sent = {"policy:read": POLICY.replace("\n", "\r\n")}
    answer = change(console, alice, display_name="Al", email="", **sent)

    assert answer.status_code == 302
    assert (alice.display_name, alice.email) == ("Al", "")
    assert alice.policies == {"read": POLICY}


def test_policies_are_added_changed_and_removed(console, alice):
    change(console, alice, new_policy_name="read", new_policy=POLICY)
    assert alice.policies == {"read": POLICY}
    page = console.get(url_of(alice)).content.decode()
    assert 'name="policy:read"' in page
    assert "&quot;Effect&quot;" in page
    edited = POLICY.replace("Allow", "Deny")
    change(console, alice, **{"policy:read": edited})
    assert alice.policies == {"read": edited}
    change(console, alice, **{"policy:read": ""})
    assert alice.policies == {}


def test_saving_user_keeps_concurrently_added_policy(console, alice):
    accounts_users.put_user_policy(alice, "meanwhile", POLICY)
    change(console, alice, display_name="Al")

    assert alice.policies == {"meanwhile": POLICY}


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"policy:read": "no json"}, "must be valid JSON"),
        ({"policy:read": "{}"}, "required field Statement"),
        ({"new_policy_name": "more", "new_policy": "no json"}, "must be valid JSON"),
        ({"new_policy_name": "more"}, "must be valid JSON"),
        ({"new_policy": POLICY}, "Give the policy a name"),
        ({"new_policy_name": "a/b", "new_policy": POLICY}, "letters, digits"),
        ({"new_policy_name": "read", "new_policy": POLICY}, "change it above"),
        ({"display_name": "a\x07b"}, "printable"),
        ({"email": "nobody"}, "looks like"),
    ],
)
def test_invalid_change_shows_field_error(console, alice, fields, reason):
    accounts_users.put_user_policy(alice, "read", POLICY)
    alice.refresh_from_db()
    answer = change(console, alice, **({"policy:read": POLICY} | fields))

    assert answer.status_code == 200
    assert "errorlist" in answer.content.decode()
    assert reason in answer.content.decode()
    assert alice.policies == {"read": POLICY}
    assert alice.display_name == "Alice"


def test_users_are_disabled_and_enabled_in_the_list(console, alice):
    act(console, "disable", alice)
    assert not cached_users.find_user("alice").is_enabled
    act(console, "enable", alice)
    assert cached_users.find_user("alice").is_enabled


def test_user_list_counts_keys_and_links_to_them(console, alice):
    for _ in range(2):
        access_keys.create_access_key(owner="alice")
    access_keys.create_access_key(owner="root", name="of root")
    page = console.get(reverse(LIST)).content.decode()
    link = reverse("admin:s3_accesskey_changelist") + "?owner__exact=alice"

    assert f'<a href="{link}">2 keys</a>' in page
    assert "1 key<" in page
    keys = console.get(link).content.decode()
    assert keys.count("/s3/accesskey/") > 2
    assert "of root" not in keys


def test_key_form_preselects_the_referring_user(console, alice):
    form = console.get(reverse("admin:s3_accesskey_add") + "?user=alice").content.decode()
    console.post(reverse("admin:s3_accesskey_add"), {"name": "backup", "user": "alice"})
    refused = console.post(reverse("admin:s3_accesskey_add"), {"name": "", "user": "nobody"})

    assert '<option value="alice" selected>' in form
    assert AccessKey.objects.get().owner == "alice"
    assert "Select a valid choice" in refused.content.decode()


def test_user_is_deleted_when_it_has_no_keys(console, alice):
    key, _ = access_keys.create_access_key(owner="alice")
    refused = console.post(url_of(alice, "delete"), {"post": "yes"}, follow=True)
    access_keys.delete_access_key(key)

    assert key.access_key_id in refused.content.decode()
    assert S3User.objects.filter(user_id="alice").exists()
    console.post(url_of(alice, "delete"), {"post": "yes"})
    assert not S3User.objects.filter(user_id="alice").exists()


def test_viewer_cannot_change_users(client, alice, django_user_model):
    accounts_users.put_user_policy(alice, "read", POLICY)
    reader = django_user_model.objects.create_user("rita", is_staff=True)
    reader.user_permissions.add(Permission.objects.get(codename="view_s3user"))
    client.force_login(reader)
    page = client.get(url_of(alice))

    assert page.status_code == 200
    assert "alice@example.com" in page.content.decode()
    assert "&quot;Effect&quot;" in page.content.decode()
    assert "<textarea" not in page.content.decode()
    assert client.post(url_of(alice), {"display_name": "Rita's"}).status_code == 403
    act(client, "disable", alice)
    assert cached_users.find_user("alice").is_enabled

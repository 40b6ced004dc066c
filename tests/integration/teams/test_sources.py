"""Tokens, keys, links and temporary credentials end with the password or token that made them."""

from urllib.parse import urlsplit

import pytest
from django.contrib.auth.models import User
from django.core.management import call_command
from django.test import Client, RequestFactory

from replication.log.writes import bucket_writes
from rs3gw.people import passwords, sources
from rs3gw.people import services as people
from rs3gw.people.models import ApiToken, Person
from rs3gw.s3.accounts import access_keys, memberships, sessions
from rs3gw.s3.authentication import require_usable_key
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.models import AccessKey
from rs3gw.s3.views import endpoint
from tests.helpers.team_members import PASSWORD, logged_in, make_member
from tests.integration.rest_requests import send
from tests.integration.s3.in_process import client_with

OWN = "only bob knows this"
ALL = {"token", "key", "link", "temporary"}


@pytest.fixture
def bob(node, put_object):
    person = make_member("bob", blue="writer")
    put_object(bucket_writes.create_bucket(name="photos", owner="blue"), "cat", b"a cat")
    return person


def new_token(client, **fields):
    token = send(client, "post", "/api/tokens/", fields).json()["token"]
    return Client(headers={"Authorization": f"Token {token}"})


def new_link(client):
    return send(client, "post", "/api/buckets/photos/presign/", {"key": "cat"}).json()["url"]


def opens(link):
    parts = urlsplit(link)
    target = f"{parts.path}?{parts.query}"
    request = RequestFactory().get(target, headers={"Host": parts.netloc}, RAW_URI=target)
    return endpoint(request).getvalue() == b"a cat"


def is_accepted(key_id, token=""):
    try:
        return bool(require_usable_key(key_id, token))
    except S3Error:
        return False


def make_everything(client):
    """Return a function that names which of the things made now still work."""
    token, link = new_token(client), new_link(client)
    key = send(client, "post", "/api/access-keys/", {}).json()
    draft = sessions.Session(
        user_id=key["owner"], account_id="blue", source_key_id=key["access_key_id"]
    )
    session, _, sealed = sessions.issue_session(draft, duration_seconds=900)

    def working():
        tried = {
            "token": token.get("/api/tokens/").status_code == 200,
            "key": is_accepted(key["access_key_id"]),
            "link": opens(link),
            "temporary": is_accepted(session.access_key_id, sealed),
        }
        return {name for name, works in tried.items() if works}

    assert working() == ALL
    return working


def change_password(client, old, new, **more):
    form = {"old_password": old, "new_password1": new, "new_password2": new, **more}
    return client.post("/admin/password_change/", form)


def test_first_password_takes_everything_along_and_an_own_one_offers_to(bob):
    owner, own = logged_in(bob), logged_in(bob)
    of_owner = make_everything(new_token(owner))
    assert "Choose another one" in change_password(own, PASSWORD, PASSWORD).text

    change_password(own, PASSWORD, OWN)
    assert of_owner() == set() and owner.get("/admin/buckets/").status_code == 302
    assert not AccessKey.objects.exists() and not ApiToken.objects.exists()

    of_bob = make_everything(own)
    assert change_password(own, OWN, OWN * 2).status_code == 302
    assert of_bob() == ALL
    change_password(own, OWN * 2, OWN, revoke="on")
    assert of_bob() == set()


@pytest.mark.parametrize("way", ["rest", "page", "no password", "reset_login", "changepassword"])
def test_every_reset_ends_what_the_old_password_made(bob, api, console, monkeypatch, way):
    passwords.change_own(bob, OWN)
    working, page = make_everything(logged_in(bob)), f"/admin/auth/user/{bob.pk}/password/"
    if way == "rest":
        send(api, "patch", "/api/people/bob/", {"password": PASSWORD})
    elif way == "page":
        console.post(page, {"password1": PASSWORD, "password2": PASSWORD})
    elif way == "no password":
        console.post(page, {"usable_password": "false", "unset-password": ""})
    else:
        monkeypatch.setattr("getpass.getpass", lambda prompt: PASSWORD)
        call_command(way, "bob")
    assert working() == set() and passwords.is_known_to_others(bob)


def test_token_and_key_of_an_earlier_release_end_with_the_first_password(bob):
    token = people.make_token(bob)[1]
    key, _ = access_keys.create_access_key(owner=memberships.user_id_of(bob, "blue"))
    ApiToken.objects.update(sources=None)
    Person.objects.update(login_id="", is_password_given=None)
    working = make_everything(Client(headers={"Authorization": f"Token {token}"}))

    change_password(logged_in(bob), PASSWORD, OWN)

    assert not (people.find_valid_token(token) or is_accepted(key.access_key_id) or working())


def test_request_that_checked_the_old_password_makes_nothing_after_a_reset(bob):
    passwords.reset(User.objects.get(pk=bob.pk), OWN)
    with pytest.raises(sources.SourceEnded):
        people.make_token(bob)
    with pytest.raises(sources.SourceEnded):
        passwords.change_own(bob, "another one again")


def test_what_a_token_made_expires_and_ends_with_it(bob):
    browser = logged_in(bob)
    first = new_token(browser, name="first", lifetime_days=1)
    of_token = make_everything(new_token(first, name="second", lifetime_days=9))
    rows = {one["name"]: one for one in browser.get("/api/tokens/").json()["results"]}
    assert rows["second"]["source_token_id"] == rows["first"]["id"]
    assert {one["expires_at"] for one in rows.values()} == {rows["first"]["expires_at"]}
    assert (
        abs(
            AccessKey.objects.get(name="").ends_at - ApiToken.objects.first().expires_at
        ).total_seconds()
        < 1
    )
    of_browser = make_everything(browser)

    browser.delete(f"/api/tokens/{rows['first']['id']}/")

    assert (of_token(), of_browser()) == (set(), ALL)


@pytest.mark.parametrize(
    "change",
    [{"is_active": False}, {"role": "viewer"}, {"role": "member"}, {"password": OWN}, None],
)
def test_link_of_staff_ends_with_their_access_but_an_accounts_key_stays(bob, api, change):
    sam = logged_in(people.make_person(username="sam", role="admin", password=PASSWORD))
    key = send(sam, "post", "/api/access-keys/", {"owner": "blue"}).json()
    link = new_link(sam)
    assert opens(link)

    send(api, "patch" if change else "delete", "/api/people/sam/", change)

    assert not opens(link) and not opens(link.replace("source=staff", "source=member"))
    assert is_accepted(key["access_key_id"]) and key["made_by"] == "sam"


def test_checking_a_token_takes_one_query(bob, django_assert_num_queries):
    token = people.make_token(bob, made_with=people.make_token(bob)[0])[1]
    people.find_valid_token(token)
    with django_assert_num_queries(1):
        assert people.find_valid_token(token)


def test_removing_and_adding_a_member_does_not_enable_their_membership(bob, api):
    ada, user_id = logged_in(make_member("ada", blue="owner")), memberships.user_id_of(bob, "blue")
    send(api, "patch", f"/api/s3-users/{user_id}/", {"is_enabled": False})
    ada.delete("/api/teams/blue/members/bob")
    send(ada, "put", "/api/teams/blue/members/bob", {"role": "writer"})
    assert ada.get("/api/teams/blue/members").json()["results"][1]["state"] == "blocked"

    send(api, "patch", f"/api/s3-users/{user_id}/", {"is_enabled": True})
    assert opens(new_link(logged_in(bob)))


def test_removal_page_lists_what_a_members_application_has_made(bob, console):
    key = send(logged_in(make_member("ada", blue="owner")), "post", "/api/access-keys/", {}).json()
    iam = client_with(key["access_key_id"], key["secret_key"], service="iam")
    iam.create_user(UserName="shop")
    policy = '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}'
    iam.put_user_policy(UserName="shop", PolicyName="all", PolicyDocument=policy)
    first = iam.create_access_key(UserName="shop")["AccessKey"]
    shop = client_with(first["AccessKeyId"], first["SecretAccessKey"], service="iam")
    shop.create_user(UserName="cart")
    for name in ("shop", "cart"):
        key_id = shop.create_access_key(UserName=name)["AccessKey"]["AccessKeyId"]
        assert key_id in console.get("/admin/teams/member/?team=blue&member=ada").text
        assert key_id not in console.get("/admin/teams/member/?team=blue&member=bob").text


def test_what_an_owner_made_for_the_team_stays_and_names_its_maker(bob, api, console):
    key = send(logged_in(make_member("ada", blue="owner")), "post", "/api/access-keys/", {}).json()
    iam = client_with(key["access_key_id"], key["secret_key"], service="iam")
    iam.create_user(UserName="shop")
    key_id = iam.create_access_key(UserName="shop")["AccessKey"]["AccessKeyId"]
    page = console.get("/admin/teams/member/?team=blue&member=ada").text
    assert f"the application shop, the key {key_id} of shop" in page

    api.delete("/api/people/ada/")

    assert is_accepted(key_id)
    assert api.get(f"/api/access-keys/{key_id}/").json()["made_by"].startswith("blue/ada")

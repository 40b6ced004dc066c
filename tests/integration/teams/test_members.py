"""Members and their keys: who may add and remove them, and what ends when they leave."""

import pytest
from django.contrib.auth.models import User
from django.test import Client

from replication.log.writes import bucket_writes
from rs3gw.config import services as config
from rs3gw.config.core.document import BadConfiguration
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role
from rs3gw.s3.accounts import memberships, users
from tests.helpers.team_members import PASSWORD, logged_in, make_member
from tests.integration.rest_requests import send
from tests.integration.s3.in_process import client_with
from tests.integration.s3.sample_policies import allowed, outcome

BOB = "/api/teams/blue/members/bob"


@pytest.fixture(autouse=True)
def ada(node, put_object):
    """The owner of the team blue, which has the bucket photos."""
    person = make_member("ada", blue="owner")
    put_object(bucket_writes.create_bucket(name="photos", owner="blue"), "cat")
    return logged_in(person)


@pytest.fixture
def bob(ada):
    return logged_in(make_member("bob", blue="writer"))


@pytest.fixture
def eve(ada):
    return logged_in(make_member("eve", red="owner"))


def new_key(client, **fields):
    key = send(client, "post", "/api/access-keys/", fields).json()
    return client_with(key["access_key_id"], key["secret_key"])


def teams(client):
    return {row["account"]: row["members"] for row in client.get("/api/teams/").json()["results"]}


def test_member_made_by_rest_gets_a_token_and_a_key_with_lines_to_paste(api):
    login = {"username": "cy", "password": PASSWORD}
    fields = {"role": "member", "accounts": {"blue": "reader"}}
    assert fields.items() <= send(api, "post", "/api/people/", login | fields).json().items()

    token = send(Client(), "post", "/api/token/", login).json()["token"]
    member = Client(headers={"Authorization": f"Token {token}"})
    key = send(member, "post", "/api/access-keys/", {}).json()

    assert allowed(client_with(key["access_key_id"], key["secret_key"])) == {"read"}
    for client in ("aws", "rclone", "boto3"):
        assert key["secret_key"] in key["clients"][client]
        assert key["endpoint"] in key["clients"][client]


@pytest.mark.parametrize(
    "fields",
    [
        {"role": "member", "accounts": {"nope": "owner"}},
        {"role": "member", "accounts": {"blue": "king"}},
        {"role": "member", "accounts": ["blue"]},
        {"role": "viewer", "accounts": {"blue": "owner"}},
    ],
)
def test_wrong_accounts_create_nobody(api, fields):
    assert send(api, "post", "/api/people/", {"username": "cy", **fields}).status_code == 400
    assert not User.objects.filter(username="cy").exists()


def test_key_follows_the_role_and_the_block_of_its_member(api, ada, bob):
    s3 = new_key(bob)
    assert allowed(s3) == {"read", "write"}
    send(ada, "put", BOB, {"role": "reader"})
    assert allowed(s3) == {"read"}
    send(api, "patch", "/api/people/bob/", {"is_active": False})
    send(ada, "put", BOB, {"role": "writer"})
    assert outcome(s3.list_buckets) == "InvalidAccessKeyId"
    send(api, "patch", "/api/people/bob/", {"is_active": True})
    assert allowed(s3) == {"read", "write"}


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("delete", BOB, None),
        ("delete", "/api/people/bob/", None),
        ("patch", "/api/people/bob/", {"accounts": {}}),
        ("patch", "/api/people/bob/", {"role": "viewer"}),
    ],
)
def test_key_ends_for_good_when_its_member_leaves(api, bob, method, path, body):
    s3 = new_key(bob)
    assert send(api, method, path, body).status_code < 300
    assert outcome(s3.list_buckets) == "InvalidAccessKeyId"

    again = {"role": "member", "accounts": {"blue": "owner"}}
    send(api, "post", "/api/people/", {"username": "bob", **again})
    send(api, "patch", "/api/people/bob/", again)
    assert teams(api)["blue"]["bob"] == "owner"
    assert outcome(s3.list_buckets) == "InvalidAccessKeyId"


def test_member_sees_and_makes_only_their_own_keys(ada, bob, eve):
    key_id = send(ada, "post", "/api/access-keys/", {"owner": "blue"}).json()["access_key_id"]
    owner = ada.get(f"/api/access-keys/{key_id}/").json()["owner"]
    for other in (bob, eve):
        assert other.get("/api/access-keys/").json()["count"] == 0
        assert send(other, "post", f"/api/access-keys/{key_id}/rotate/", {}).status_code == 404
        other.post("/admin/my-keys/", {"delete": key_id})
        for fields in ({"owner": owner}, {"owner": "root"}, {"access_key_id": key_id}):
            assert send(other, "post", "/api/access-keys/", fields).status_code == 403
    assert key_id in ada.get("/admin/my-keys/").text
    assert allowed(new_key(eve)) == set()


def test_only_owners_manage_members_and_only_their_own(api, ada, bob, eve):
    before = teams(api)
    for client, method, path, body, status in [
        (bob, "put", BOB, {"role": "owner"}, 403),
        (eve, "put", BOB, {"role": "owner"}, 404),
        (eve, "delete", BOB, None, 404),
        (eve, "put", "/api/teams/red/members/bob", {"role": "reader", "password": PASSWORD}, 400),
        (eve, "put", "/api/teams/red/members/olga", {"role": "reader"}, 400),
        (ada, "delete", "/api/teams/blue/members/ada", None, 400),
        (ada, "post", "/api/teams/", {"account": "green"}, 403),
        (ada, "patch", "/api/people/bob/", {"password": PASSWORD}, 403),
        (ada, "patch", "/api/s3-users/blue/", {"quota_bytes": 0}, 403),
    ]:
        assert send(client, method, path, body).status_code == status, (path, body)
    assert teams(api) == before
    assert teams(eve) == {"red": {"eve": "owner"}}


def test_token_that_is_limited_to_viewing_makes_no_key():
    _, token = people.make_token(User.objects.get(username="ada"), role=Role.VIEWER)
    client = Client(headers={"Authorization": f"Token {token}"})
    assert send(client, "post", "/api/access-keys/", {}).status_code == 403


def test_one_form_makes_account_quota_and_owner_who_then_manages_the_team(console, api):
    form = {"account": "green", "quota": "1 GiB", "owner": "gus"}
    assert "too short" in console.post("/admin/teams/new/", form | {"password": "x"}).text
    assert users.find_user("green") is None
    console.post("/admin/teams/new/", form | {"password": PASSWORD})
    assert users.get_user("green").quota_bytes == 2**30

    gus, page = Client(), "/admin/teams/member/?team=green"
    gus.post("/admin/login/", {"username": "gus", "password": PASSWORD})
    gus.post(page, {"username": "ada", "role": "reader"})
    gus.post(page, {"username": "items", "password": PASSWORD, "role": "writer"})
    assert teams(gus) == {"green": {"ada": "reader", "gus": "owner", "items": "writer"}}
    assert "member=ada" in gus.get("/admin/teams/").text
    gus.post(f"{page}&member=ada", {"role": "reader", "remove": ""})
    assert api.get("/api/people/ada/").json()["accounts"] == {"blue": "owner"}
    assert "items" in api.get("/api/audit/").text


def test_admin_changes_teams_on_the_page_of_a_person(console, api, eve):
    page = f"/admin/auth/user/{User.objects.get(username='eve').pk}/change/"
    form = {"username": "eva", "role": "member", "is_active": "on"}
    assert "Write it like" in console.post(page, form | {"accounts": "blue"}).text
    console.post(page, form | {"accounts": "red:owner, blue: Reader"})
    assert teams(api) == {"blue": {"ada": "owner", "eva": "reader"}, "red": {"eva": "owner"}}


def test_configuration_file_makes_members_and_leaves_their_keys_alone(api, ada):
    s3, wanted = new_key(ada), config.export()
    wanted["members"]["gus"] = {"accounts": {"green": "owner"}, "secret_from_env": "PASSWORD"}
    with pytest.raises(BadConfiguration, match="green"):
        config.plan(wanted)
    wanted["users"]["green"] = {}
    wanted["access_keys"] = {}

    config.apply(config.plan(wanted, is_pruning=True), secret_of=lambda _: PASSWORD, author="ci")

    assert teams(api)["green"] == {"gus": "owner"}
    assert not config.plan(wanted, is_pruning=True).changes
    assert allowed(s3) == {"read", "write"}


def test_writer_can_ask_only_for_private_access_lists(ada, bob):
    s3, bucket = new_key(bob), {"Bucket": "drafts", "ObjectOwnership": "ObjectWriter"}
    for call, target in (
        (s3.create_bucket, bucket),
        (s3.put_object, {"Bucket": "drafts", "Key": "a"}),
    ):
        assert outcome(call, **target, ACL="public-read") == "AccessDenied"
        assert outcome(call, **target, GrantRead='id="root"') == "AccessDenied"
        assert outcome(call, **target, ACL="private") == "ok"
    new_key(ada).create_bucket(**bucket | {"Bucket": "open"}, ACL="public-read")


@pytest.mark.parametrize("is_whole_team", [False, True])
def test_disabled_owner_adds_no_member_and_no_key(ada, is_whole_team):
    own = memberships.user_id_of(User.objects.get(username="ada"), "blue")
    users.update_user(users.get_user("blue" if is_whole_team else own), is_enabled=False)
    assert send(ada, "put", BOB, {"role": "owner", "password": PASSWORD}).status_code == 403
    assert send(ada, "post", "/api/access-keys/", {}).status_code == 403


def test_new_role_does_not_enable_a_membership(ada, bob):
    s3, own = new_key(bob), memberships.user_id_of(User.objects.get(username="bob"), "blue")
    users.update_user(users.get_user(own), is_enabled=False)
    assert send(ada, "put", BOB, {"role": "owner"}).status_code == 204
    assert outcome(s3.list_buckets) == "InvalidAccessKeyId"


def test_keys_follow_a_block_on_the_page_of_a_person(console, bob):
    s3, page = new_key(bob), f"/admin/auth/user/{User.objects.get(username='bob').pk}/change/"
    form = {"username": "bob", "role": "member", "accounts": "blue:writer"}
    console.post(page, form)
    assert outcome(s3.list_buckets) == "InvalidAccessKeyId"
    console.post(page, form | {"is_active": "on"})
    assert outcome(s3.list_buckets) == "ok"


@pytest.mark.parametrize("name", ["b" * 129, "\N{VULGAR FRACTION ONE HALF}"])
def test_username_that_would_be_stored_differently_creates_no_team(api, name):
    team = {"account": "green", "owner": name, "password": PASSWORD}
    assert send(api, "post", "/api/teams/", team).status_code == 400
    assert users.find_user("green") is None


def test_person_who_replaces_a_namesake_ends_that_ones_keys(bob, settings):
    s3 = new_key(bob)
    # As on a node that has a bob of its own.
    User.objects.filter(username="bob").delete()
    other = make_member("bob", red="owner")
    settings.RS3GW_CLUSTER_ENABLED = True

    people.share_with_all_nodes(other)

    settings.RS3GW_CLUSTER_ENABLED = False
    assert outcome(s3.list_buckets) == "InvalidAccessKeyId"
    assert teams(logged_in(other)) == {"red": {"bob": "owner"}}


def test_member_who_was_blocked_at_another_node_sees_no_bucket(bob):
    user_id = memberships.user_id_of(User.objects.get(username="bob"), "blue")
    users.update_user(users.get_user(user_id), is_enabled=False)
    assert bob.get("/api/buckets/").json()["results"] == []

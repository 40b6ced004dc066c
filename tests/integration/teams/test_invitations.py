"""Joining a team by a link, and leaving it."""

import re

import pytest
from django.contrib.auth.models import User
from django.test import Client

from rs3gw.common import clock
from rs3gw.people import members, passwords
from rs3gw.people import services as people
from rs3gw.s3.models import AccessKey
from tests.helpers.team_members import PASSWORD, logged_in, make_member
from tests.integration.rest_requests import send

INVITATIONS, ADA = "/api/teams/blue/invitations", "/api/teams/blue/members/ada"


@pytest.fixture
def ada(node):
    return logged_in(make_member("ada", blue="owner"))


def invite(client, **fields):
    return send(client, "post", INVITATIONS, {"role": "writer", **fields}).json()


def sign_up(invitation, username="bob", password=PASSWORD):
    body = {
        "code": invitation["url"].partition("code=")[2],
        "username": username,
        "password": password,
    }
    return send(Client(), "post", "/api/invitations/sign-up", body)


def teams_of(name):
    return members.accounts_of(User.objects.get(username=name))


def test_link_makes_one_login_whose_password_nobody_else_knows(ada, api):
    invitation = invite(ada, note="Bob")
    assert [one["note"] for one in ada.get(INVITATIONS).json()["results"]] == ["Bob"]
    assert "username ADA is taken" in sign_up(invitation, "ADA").text
    assert "A username has" in sign_up(invitation, "b b").text
    assert "password is too short" in sign_up(invitation, password="x").text

    assert sign_up(invitation).json() == {"team": "blue", "role": "writer"}

    assert passwords.is_known_to_others(User.objects.get(username="bob")) is False
    assert ada.get("/api/teams/blue/members").json()["results"][1]["added_by"] == "ada"
    assert sign_up(invitation, "cy").status_code == 404
    assert ada.get(INVITATIONS).json()["count"] == 0
    audit = api.get("/api/audit/").text
    assert "accepted by bob" in audit and invitation["code"] not in audit


def test_member_of_another_team_accepts_but_staff_and_members_of_this_one_do_not(ada, api):
    eve, body = logged_in(make_member("eve", red="owner")), {"code": invite(ada)["code"]}
    answers = [send(one, "post", "/api/invitations/accept", body) for one in (api, ada, eve, eve)]
    assert [one.status_code for one in answers] == [400, 400, 200, 404]
    assert teams_of("eve") == {"blue": "writer", "red": "owner"}


def test_only_the_teams_owners_see_make_and_withdraw_invitations(ada):
    invitation = invite(ada, note="for Bob")
    address = f"{INVITATIONS}/{invitation['id']}"
    eve = logged_in(make_member("eve", red="owner", blue="writer"))
    assert eve.get(INVITATIONS).status_code == eve.delete(address).status_code == 403
    assert eve.delete(address.replace("blue", "red")).status_code == 404
    assert "url" not in invite(eve) and "for Bob" not in eve.get("/admin/teams/").text

    assert ada.delete(address).status_code == 204
    assert sign_up(invitation).status_code == 404


@pytest.mark.parametrize(
    "changes",
    [
        [("put", ADA, {"role": "writer"})],
        [("put", ADA, {"role": "writer"}), ("put", ADA, {"role": "owner"})],
        [("delete", ADA, None), ("put", ADA, {"role": "owner"})],
        [("patch", "/api/people/ada/", {"is_active": False})],
        [("patch", "/api/people/ada/", {"password": "reset by an admin"})],
        [("patch", "/api/s3-users/blue/", {"is_enabled": False})],
    ],
)
def test_invitation_ends_with_the_access_of_its_maker(ada, api, changes):
    invitation = invite(ada)
    for change in changes:
        assert send(api, *change).status_code < 300
    assert sign_up(invitation).status_code == 404


def test_invitation_of_an_admin_outlasts_a_block_but_not_a_demotion(ada, api):
    def change(*bodies):
        for body in bodies:
            assert send(api, "patch", "/api/people/eve/", body).status_code == 200

    invitation = invite(
        logged_in(people.make_person(username="eve", role="admin", password=PASSWORD))
    )
    change({"is_active": False}, {"is_active": True})
    assert Client().get(invitation["url"]).status_code == 200
    change({"role": "viewer"}, {"role": "admin"})
    assert sign_up(invitation).status_code == 404


def test_removed_member_returns_only_by_a_new_invitation(ada):
    def accept(invitation):
        return send(
            bob, "post", "/api/invitations/accept", {"code": invitation["code"]}
        ).status_code

    bob = logged_in(make_member("bob", blue="reader", red="reader"))
    for_owner, for_writer = invite(ada, role="owner"), invite(ada, note="Cy")
    bob.delete("/api/teams/red/members/bob")
    assert (
        "no note (owner), Cy (writer)" in ada.get("/admin/teams/member/?team=blue&member=bob").text
    )

    ada.delete("/api/teams/blue/members/bob")

    assert accept(for_owner) == accept(for_writer) == sign_up(for_owner, "rob").status_code == 404
    assert sign_up(for_writer, "cy").status_code == 201
    assert accept(invite(ada, role="owner")) == 200


def test_invitation_expires(ada, monkeypatch):
    short, usual, now_ms = invite(ada, lifetime_days=1), invite(ada), clock.now_ms()
    monkeypatch.setattr(clock, "now_ms", lambda: now_ms + 86_400_000)
    assert [Client().get(one["url"]).status_code for one in (short, usual)] == [404, 200]


def test_new_team_without_an_owner_gets_a_link_for_one(console):
    page = console.post("/admin/teams/new/", {"account": "green"}).text
    link, gus = re.search(r"/admin/account/invitation/\?code=\w+", page)[0], Client()
    assert "First owner" in console.get("/admin/teams/").text
    form = {"username": "gus", "password": PASSWORD}
    assert "passwords differ" in gus.post(link, form | {"repeated": "other"}).text
    assert "joined green" in gus.post(link, form | {"repeated": PASSWORD}, follow=True).text
    assert teams_of("gus") == {"green": "owner"}


def test_with_single_sign_on_owners_add_people_only_if_an_admin_allows_it(ada, api, settings):
    earlier, new = invite(ada), {"role": "owner", "password": PASSWORD}
    make_member("eve", red="owner")
    settings.RS3GW_OIDC_ISSUER = "http://127.0.0.1:9"

    assert "RS3GW_OWNERS_ADD_PEOPLE" in invite(ada)["message"]
    assert sign_up(earlier).status_code == 404
    assert send(ada, "put", "/api/teams/blue/members/cy", new).status_code == 403
    assert send(ada, "put", "/api/teams/blue/members/eve", {"role": "owner"}).status_code == 403
    assert sign_up(invite(api)).status_code == 201
    assert send(ada, "put", "/api/teams/blue/members/bob", {"role": "reader"}).status_code == 204

    settings.RS3GW_OWNERS_ADD_PEOPLE = "yes"
    assert send(ada, "put", "/api/teams/blue/members/cy", new).status_code == 204


def test_members_leave_with_their_keys_except_the_last_owner(ada):
    bob = logged_in(make_member("bob", blue="reader", red="reader"))
    assert send(bob, "post", "/api/access-keys/", {"owner": "blue"}).status_code == 201
    assert bob.delete(ADA).status_code == 403

    assert bob.delete("/api/teams/blue/members/bob").status_code == 204
    bob.post("/admin/teams/leave/?team=red", {"leave": ""})

    assert teams_of("bob") == {} and not AccessKey.objects.exists()
    assert "last owner" in ada.post("/admin/teams/leave/?team=blue", {"leave": ""}).text

"""People: roles, logins and API tokens."""

import base64
import json

import pytest
from allauth.mfa.models import Authenticator
from allauth.mfa.totp.internal.auth import (
    TOTP,
    format_hotp_value,
    hotp_value,
    yield_hotp_counters_from_time,
)
from django.contrib.auth.models import User
from django.core.cache import cache
from django.core.management import CommandError, call_command
from django.test import Client

from replication.log.writes import bucket_writes
from rs3gw.people import services
from rs3gw.people.core.roles import STAFF_ROLES, Role
from tests.helpers.fixtures.operator_node import PASSWORD

SECRET = "JBSWY3DPEHPK3PXP"


@pytest.fixture(autouse=True)
def _reset_throttling():
    cache.clear()
    yield
    cache.clear()


def client_of(user, **wish):
    _, token = services.make_token(user, **wish)
    return Client(headers={"Authorization": f"Token {token}"})


def log_in(password=PASSWORD, path="/admin/"):
    browser = Client()
    data = {"username": "olga", "password": password, "next": path}
    return browser, browser.post("/admin/login/", data)


def code_now():
    counter = next(iter(yield_hotp_counters_from_time()))
    return format_hotp_value(hotp_value(SECRET, counter))


@pytest.fixture
def guarded(operator):
    """The operator, with a second factor."""
    TOTP.activate(operator, SECRET)
    return operator


def test_roles_have_same_permissions_in_rest_and_admin(node):
    bucket_writes.create_bucket(name="photos", owner="root")
    people = {role: services.make_person(username=role, role=role) for role in STAFF_ROLES}
    doors = {"/api/buckets/": {"name": "new"}, "/api/access-keys/": {"name": "new"}}
    seen = {}
    for role, user in people.items():
        api = client_of(user)
        page = Client()
        page.force_login(user)
        assert api.get("/api/buckets/").status_code == 200
        by_program = [
            api.post(path, json.dumps(body), content_type="application/json").status_code != 403
            for path, body in doors.items()
        ]
        by_page = [
            page.get(path).status_code == 200
            for path in ("/admin/storage/bucket/add/", "/admin/s3/accesskey/add/")
        ]
        assert by_program == by_page
        assert (api.get("/api/people/").status_code == 200) == (role == Role.ADMIN)
        seen[role] = by_program

    assert seen == {
        Role.VIEWER: [False, False],
        Role.OPERATOR: [True, False],
        Role.ADMIN: [True, True],
    }


def test_token_can_have_weaker_role_and_expires(operator, monkeypatch):
    weak = client_of(operator, role=Role.VIEWER, lifetime_seconds=60)

    assert weak.get("/api/rules/").status_code == 200
    assert weak.post("/api/buckets/", {"name": "photos"}).status_code == 403
    assert weak.post("/api/tokens/", {"role": "admin"}).status_code == 403

    later = services.clock.utcnow() + services.timedelta(seconds=61)
    monkeypatch.setattr(services.clock, "utcnow", lambda: later)
    assert weak.get("/api/rules/").status_code == 401


def test_second_factor_is_required_for_every_login_method(guarded):
    browser, answer = log_in()
    assert answer.url.startswith("/admin/account/2fa/authenticate/")
    assert browser.get("/admin/").status_code == 302
    assert browser.get(answer.url).status_code == 200
    browser.post(answer.url, {"code": code_now()})
    assert browser.get("/admin/").status_code == 200

    given = {"username": "olga", "password": PASSWORD}
    refused = Client().post("/api/token/", given)
    assert refused.status_code == 403
    assert refused.json()["code"] == "SecondFactorNeeded"
    basic = base64.b64encode(f"olga:{PASSWORD}".encode()).decode()
    assert Client(headers={"Authorization": f"Basic {basic}"}).get("/api/rules/").status_code == 401


def test_node_setting_requires_second_factor(operator, settings):
    settings.RS3GW_SECOND_FACTOR = "admins"
    browser, _ = log_in()

    setup = browser.get("/admin/").url
    assert setup == "/admin/account/2fa/totp/activate/"
    page = browser.get(setup)
    # Newer releases of allauth ask for the password again.
    if page.status_code == 302:
        page = browser.post(page.url, {"password": PASSWORD}, follow=True)
    assert b"data:image/svg+xml" in page.content
    assert browser.get("/api/rules/").status_code == 403
    given = {"username": "olga", "password": PASSWORD}
    assert Client().post("/api/token/", given).status_code == 403


def test_password_guessing_causes_temporary_lockout(operator):
    for _ in range(5):
        log_in("wrong")
    _, answer = log_in()

    assert answer.status_code == 200
    assert b"Too many failed login attempts" in answer.content
    assert basic_auth_request(PASSWORD).status_code == 401


def test_lockout_counts_failed_api_logins_but_not_successful_ones(operator):
    seen = [basic_auth_request(PASSWORD).status_code for _ in range(12)]
    assert seen == [200] * 12
    seen = [basic_auth_request("wrong").status_code for _ in range(6)]
    assert seen == [401] * 6
    # Who guesses locks nobody out who was right a moment ago.
    assert basic_auth_request(PASSWORD).status_code == 200
    operator.set_password("another one 43")
    operator.save()
    assert basic_auth_request(PASSWORD).status_code == 401


def basic_auth_request(password):
    basic = base64.b64encode(f"olga:{password}".encode()).decode()
    return Client(headers={"Authorization": f"Basic {basic}"}).get("/api/rules/")


def test_people_are_managed_by_rest_and_never_lose_their_last_admin(api, operator):
    def send(method, path, body):
        return getattr(api, method)(path, json.dumps(body), content_type="application/json")

    weak = send("post", "/api/people/", {"username": "ben", "role": "viewer", "password": "1234"})
    assert "password" in weak.json()["fields"]
    made = send("post", "/api/people/", {"username": "ben", "role": "viewer", "password": PASSWORD})
    assert made.status_code == 201
    changed = send("patch", "/api/people/ben/", {"role": "operator"})
    assert changed.json()["role"] == "operator"
    assert User.objects.get(username="ben").has_perm("storage.change_bucket")

    assert send("patch", "/api/people/olga/", {"role": "viewer"}).json()["code"] == "LastAdmin"
    assert api.delete("/api/people/olga/").status_code == 400
    assert api.delete("/api/people/ben/").status_code == 204


def test_person_can_be_created_inactive(api):
    blocked = {"username": "ben", "role": "admin", "password": PASSWORD, "is_active": False}
    assert api.post("/api/people/", blocked, "application/json").status_code == 201
    assert not User.objects.get(username="ben").is_active


def test_form_data_changes_only_submitted_fields(api):
    form = "application/x-www-form-urlencoded"
    made = api.post("/api/people/", "username=ben&role=viewer&needs_second_factor=true", form)
    assert made.json()["is_active"]
    changed = api.patch("/api/people/ben/", "email=ben@example.org", form).json()
    assert changed["is_active"] and changed["needs_second_factor"]


def test_people_are_managed_in_the_admin(console, operator):
    new = {"username": "ben", "password1": PASSWORD, "password2": PASSWORD, "role": "operator"}
    made = console.post("/admin/auth/user/add/", {**new, "usable_password": "true"})
    assert made.status_code == 302, made.context["errors"]
    ben = User.objects.get(username="ben")
    assert services.role_of(ben) == Role.OPERATOR

    url = f"/admin/auth/user/{operator.pk}/change/"
    refused = console.post(url, {"username": "olga", "role": "viewer", "is_active": "on"})
    assert "last admin" in refused.content.decode()


def test_lost_password_and_second_factor_are_reset_on_the_node(client, node, capsys):
    user = services.make_person(username="olga", role=Role.ADMIN, password=PASSWORD)
    Authenticator.objects.create(user=user, type=Authenticator.Type.TOTP, data={"secret": "x"})
    call_command("reset_login", "olga")
    password = capsys.readouterr().out.splitlines()[1]
    form = {"username": "olga", "password": password}
    assert client.post("/admin/login/", form).url == "/admin/"
    with pytest.raises(CommandError, match="There is no user vera. Users: olga"):
        call_command("reset_login", "vera")


def test_second_factor_can_be_required_per_person(api, client):
    client.force_login(services.make_person(username="vera", role=Role.VIEWER, password=PASSWORD))
    basic = {"Authorization": f"Basic {base64.b64encode(f'vera:{PASSWORD}'.encode()).decode()}"}
    assert Client(headers=basic).get("/api/buckets/").status_code == 200
    changed = api.patch("/api/people/vera/", {"needs_second_factor": True}, "application/json")
    assert changed.json()["needs_second_factor"]
    assert "/2fa/" in client.get("/admin/")["Location"]
    assert Client(headers=basic).get("/api/buckets/").status_code == 401
    assert log_in()[0].get("/admin/").status_code == 200


def test_forbidden_and_missing_pages_say_what_to_do(node, client):
    client.force_login(services.make_person(username="vera", role=Role.VIEWER))
    forbidden, missing = client.get("/admin/auth/user/"), client.get("/admin/nothing/")
    assert (forbidden.status_code, missing.status_code) == (403, 404)
    assert "Your role is viewer" in forbidden.text and "Open the overview" in missing.text
    assert client.get("/api/nothing/").json()["code"] == "NotFound"


def test_changing_host_header_does_not_bypass_login_lockout(operator):
    for number in range(5):
        wrong = {"username": "olga", "password": "wrong"}
        Client(headers={"Host": f"host-{number}"}).post("/admin/login/", wrong)
    assert b"Too many failed login attempts" in log_in()[1].content

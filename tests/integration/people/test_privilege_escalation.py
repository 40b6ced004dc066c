"""The admin and the API prevent privilege escalation."""

import json

import pytest
from django.conf import settings as configured
from django.core import checks
from django.core.cache import cache
from django.test import Client
from django.urls import get_resolver, reverse

from cluster.services import join_tokens
from replication.log.writes import bucket_writes
from rs3gw.common.web.proxy_headers import parse_networks
from rs3gw.people import services
from rs3gw.people.core.roles import Role
from rs3gw.s3.accounts import access_keys
from tests.helpers.fixtures.operator_node import PASSWORD

JSON = "application/json"
ABROAD = "https://evil.example/"


@pytest.fixture(autouse=True)
def _reset_throttling():
    cache.clear()
    yield
    cache.clear()


def logged_in(role):
    user = services.make_person(username=f"the-{role}", role=role, password=PASSWORD)
    browser = Client()
    browser.force_login(user)
    return browser


@pytest.mark.parametrize("role", [Role.VIEWER, Role.OPERATOR])
def test_users_cannot_change_their_own_role(operator, role):
    browser = logged_in(role)
    me = f"/api/people/the-{role}/"
    assert browser.patch(me, json.dumps({"role": "admin"}), JSON).status_code == 403
    new = {"username": "x", "role": "admin", "password": PASSWORD}
    assert browser.post("/api/people/", json.dumps(new), JSON).status_code == 403
    assert browser.delete("/api/people/olga/").status_code == 403
    # A token of his own may do what he may, whatever he wishes for.
    made = browser.post("/api/tokens/", json.dumps({"role": "admin"}), JSON).json()["token"]
    program = Client(headers={"Authorization": f"Token {made}"})
    assert program.patch(me, json.dumps({"role": "admin"}), JSON).status_code == 403


def routes(patterns, prefix=""):
    """Return the URLs that have no parameters."""
    for pattern in patterns:
        route = prefix + str(pattern.pattern).removeprefix("^")
        if hasattr(pattern, "url_patterns"):
            yield from routes(pattern.url_patterns, route)
        elif not set("<(?[") & set(route.replace("/?$", "/")):
            yield "/" + route.replace("/?$", "/").removesuffix("$")


def test_no_response_reveals_secret_to_viewer(operator, region, bucket, settings):
    settings.RS3GW_CLUSTER_ENABLED = True
    settings.RS3GW_METRICS_TOKEN = "the-token-of-the-scraper"
    key, secret = access_keys.create_access_key()
    token, token_text = join_tokens.create(lifetime_seconds=600, author="olga")
    _, program = services.make_token(operator)
    secrets = {
        secret, token_text.rpartition(".")[2], program, "p" * 40, settings.RS3GW_METRICS_TOKEN,
        settings.SECRET_KEY, settings.RS3GW_CLUSTER_SECRET, operator.password,
    }  # fmt: skip
    browser = logged_in(Role.VIEWER)
    details = {
        reverse("admin:replication_replicationregion_change", args=[region.pk]),
        reverse("admin:s3_accesskey_change", args=[key.pk]),
        reverse("admin:cluster_jointoken_change", args=[token.pk]),
        "/api/regions/eu-west-1/",
        f"/api/access-keys/{key.access_key_id}/",
    }
    seen = set()
    for route in sorted(details | set(routes(get_resolver().url_patterns))):
        if "logout" not in route:
            answer = browser.get(route)
            text = b"" if answer.streaming else answer.content
            assert answer.status_code < 500 or "/health" in route, route
            assert [s for s in secrets if s.encode() in text] == [], route
            seen |= {route} if answer.status_code == 200 else set()
    assert len(seen) > 60
    assert len(seen & details) >= 3


def test_rest_update_cannot_set_protected_fields(api, operator, bucket):
    ben = services.make_person(username="ben", role=Role.VIEWER)
    wish = {"email": "b@x.org", "is_superuser": True, "is_staff": True, "id": operator.pk}
    assert api.patch("/api/people/ben/", json.dumps(wish), JSON).status_code == 400
    ben.refresh_from_db()
    assert (ben.email, ben.is_superuser) == ("", False)
    api.patch("/api/buckets/photos/", json.dumps({"owner": "eve", "name": "mine"}), JSON)
    bucket.refresh_from_db()
    assert (bucket.name, bucket.owner) == ("photos", "root")


def test_login_rotates_session_and_has_no_open_redirect(operator):
    browser = Client()
    browser.get("/admin/login/")
    browser.cookies[configured.SESSION_COOKIE_NAME] = "chosen-by-somebody-else"
    data = {"username": "olga", "password": PASSWORD, "next": ABROAD}
    answer = browser.post(f"/admin/login/?next={ABROAD}", data)
    assert (answer.status_code, answer.url) == (302, "/admin/")
    cookie = answer.cookies[configured.SESSION_COOKIE_NAME]
    assert cookie.value != "chosen-by-somebody-else"
    assert cookie["httponly"]
    assert cookie["samesite"] == "Strict"

    page = browser.get("/admin/")
    assert page["X-Frame-Options"] == "DENY"
    assert "frame-ancestors 'none'" in page["Content-Security-Policy"]
    assert "script-src 'self';" in page["Content-Security-Policy"] + ";"


def test_login_does_not_reveal_which_users_exist(operator):
    services.make_person(username="gone", role=Role.VIEWER, password=PASSWORD)
    services.change_person(services.User.objects.get(username="gone"), is_active=False)

    def answer_to(name):
        page = Client().post("/admin/login/", {"username": name, "password": "wrong"})
        program = Client().post("/api/token/", {"username": name, "password": "wrong"})
        errors = page.context["form"].non_field_errors()
        return list(errors), program.status_code, program.json()

    assert answer_to("olga") == answer_to("nobody") == answer_to("gone")


def test_spoofed_forwarded_address_does_not_bypass_throttling(operator):
    statuses = [
        Client(headers={"X-Forwarded-For": f"10.0.0.{number}"})
        .post("/api/token/", {"username": f"user-{number}"})
        .status_code
        for number in range(25)
    ]
    assert statuses[-1] == 429


def test_throttling_uses_client_address_from_trusted_proxy(operator, settings):
    settings.RS3GW_NAMED_PROXIES = parse_networks("", ["127.0.0.1"])
    # The proxy writes its word behind that of the client.
    for number in range(25):
        guesser = Client(headers={"X-Forwarded-For": f"10.0.0.{number}, 192.0.2.1"})
        answer = guesser.post("/api/token/", {"username": f"user-{number}"})
    assert answer.status_code == 429
    other = Client(headers={"X-Forwarded-For": "192.0.2.2"})
    assert other.post("/api/token/", {"username": "user"}).status_code != 429


@pytest.mark.parametrize(
    ("body", "status"),
    [
        (b"[" * 100_000, 400),
        (b'{"username": "a", "password": "b", "code": ' + b"[" * 60 + b"]" * 60 + b"}", 400),
        (b'{"username": "a\\u0000", "password": "\\ud800"}', 400),
        (b'{"username": 1e400, "password": "b"}', 400),
        (b'{"username": "' + b"a" * 5 * 2**20 + b'"}', 413),
    ],
    ids=["endless", "deep", "no text", "no number", "large"],
)
def test_oversized_body_is_refused_before_authentication(node, body, status):
    answer = Client().post("/api/token/", body, JSON)
    assert answer.status_code == status
    assert answer.json()["message"]


def test_bucket_setting_accepts_only_json(api, bucket):
    for path, wish in (("backpressure", {"policy": "none"}), ("delete-guard", {"count": 5})):
        url = f"/api/buckets/photos/{path}/"
        # A form would be stored as lists, which no node reads.
        assert api.put(url, "a=b", "application/x-www-form-urlencoded").status_code == 415
        assert api.put(url, json.dumps(wish), JSON).json() == wish


def test_list_page_size_is_bounded(api, bucket):
    bucket_writes.create_bucket(name="others", owner="root")
    assert api.get("/api/jobs/?limit=99999999999999999999").status_code == 200
    assert api.get("/api/jobs/?offset=99999999999999999999").status_code == 200
    assert api.get("/api/buckets/?search=%00").status_code == 400


def test_django_deploy_checks_pass_behind_https(settings):
    settings.SESSION_COOKIE_SECURE = settings.CSRF_COOKIE_SECURE = True
    settings.SECURE_HSTS_SECONDS = 31_536_000
    found = checks.run_checks(tags=["security"], include_deployment_checks=True)
    assert [message for message in found if not message.is_silenced()] == []

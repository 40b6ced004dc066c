"""Every admin URL and REST operation, as a member of another account and as a reader."""

import html
import re
from urllib.parse import parse_qs, urlencode, urljoin, urlsplit

import pytest
from django.apps import apps
from django.urls import get_resolver

from replication.regions.rules import rule_writes
from rs3gw.common import clock
from rs3gw.s3.accounts import access_keys
from rs3gw.usage.models import SIZES, UsageDay
from tests.helpers.team_members import logged_in, make_member
from tests.integration.rest_requests import send
from tests.integration.teams.team_files import versioned_bucket

METHODS = ("get", "post", "put", "patch", "delete")
PARAMETER = re.compile(r"\(\?P<(\w+)>[^)]*\)|<(?:\w+:)?(\w+)>")
JOB, KEY_ID = "delete:photos", "BLUEKEY0000000000001"
# Requests name the team blue, its bucket photos and the object cat. All else is called "private".
FIELDS = {
    **dict.fromkeys(("bucket", "to_bucket"), "photos"),
    **dict.fromkeys(("owner", "account", "team"), "blue"),
    **dict.fromkeys(("key", "object"), "cat"),
    "q": "photos/p",
    "region": "eu-west-1",
    "confirmed": "yes",
    "control": "cancel",
}
NAMES = {"job": JOB, "rule": "copy", "team": "blue", "access-keys": KEY_ID, "setting/": "policy"}
# Every member creates these for themselves.
OWN_CREDENTIALS = ("/admin/my-keys", "/api/access-keys", "/api/tokens")
# They may record a request without anybody's data changing.
RECORDS = {"audit", "sessions", "axes"}


@pytest.fixture(autouse=True)
def blue(node, region, put_object):
    owner = make_member("private-person", blue="owner")
    for name, rule in (("photos", "copy"), ("private-bucket", "private-rule")):
        bucket = versioned_bucket(name, "blue")
        for key in ("cat", "cat", "private-key", "folder/a"):
            put_object(bucket, key, b"private content")
        rule_writes.save_rule(
            name=rule, bucket=name, region=region, destination_bucket=f"private-{rule}"
        )
        send(
            logged_in(owner), "post", f"/api/buckets/{name}/delete-objects/", {"prefix": "private"}
        )
        for source, user in ((SIZES, "blue"), (7, "private-user")):
            UsageDay.objects.create(day=clock.utcnow(), source=source, bucket=name, user=user)
    access_keys.create_access_key(owner="blue", name="private-name", access_key_id=KEY_ID)


def addresses(patterns=None, prefix="/"):
    """Yield each path with what belongs to blue as its parameters, and its methods."""
    for pattern in get_resolver().url_patterns if patterns is None else patterns:
        route = prefix + str(pattern.pattern).removeprefix("^")
        if hasattr(pattern, "url_patterns"):
            yield from addresses(pattern.url_patterns, route)
        elif route.startswith(("/admin/", "/api/", "/metrics")) and "logout" not in route:
            view = getattr(pattern.callback, "cls", None)
            served = getattr(pattern.callback, "actions", None) or (dir(view) if view else METHODS)
            yield filled_in(route), [method for method in METHODS if method in served]


def name_for(path):
    return next((name for word, name in NAMES.items() if word in path), "photos")


def filled_in(route):
    def value(match):
        name = match[1] or match[2]
        if "<int:" in match[0] or name in ("object_id", "pk", "content_type_id"):
            return "1"
        return {**FIELDS, "setting": "versioning"}.get(name, name_for(route))

    return PARAMETER.sub(value, route).rstrip("?$")


def walk(client):
    for path, methods in addresses():
        fields = {**FIELDS, "name": name_for(path)}
        url = f"{path}?{urlencode(fields)}"
        for method in methods:
            if method == "post" and path.rstrip("/") in OWN_CREDENTIALS:
                continue
            if path.startswith("/admin/") and method == "post":
                response = client.post(url, fields)
            else:
                response = send(client, method, url, None if method == "get" else {})
            assert response.status_code < 500, (method, path)
            yield method, path, response
            if method == "get" and response.status_code != 403:
                yield method, path, client.get(path)
            if method == "post" and b"This page is not for members" in response.getvalue():
                # The site has refused it before the page could look at the method.
                break
    assert client.get("/api/buckets/").status_code == 200, "the walk has logged out"


def stored_rows():
    models = (one for one in apps.get_models() if one._meta.app_label not in RECORDS)
    return {
        one._meta.label: list(one.objects.order_by("pk").values())
        for one in models
        if one._meta.managed
    }


def test_member_of_another_account_sees_and_changes_nothing():
    eve = logged_in(make_member("eve", red="owner"))
    versioned_bucket("red-bucket", "red")
    before, count = stored_rows(), 0

    for method, path, response in walk(eve):
        count += 1
        assert not re.search(rb"private[- ]", response.getvalue()), (method, path)
        if "/photos/" in path:
            assert response.status_code >= 400, (method, path)

    assert count > 500
    assert stored_rows() == before


def test_reader_changes_nothing_and_sees_no_node(node):
    reader = logged_in(make_member("rita", blue="reader"))
    before = stored_rows()

    for method, path, response in walk(reader):
        assert node.node_id.encode() not in response.getvalue(), (method, path)
        if method != "get" and re.match(
            "/api/(?!$|docs|token|invitations|.*presign|.*space)", path
        ):
            assert response.status_code in (403, 404), (method, path)

    assert stored_rows() == before


def test_bucket_of_another_account_answers_like_a_missing_one():
    eve = logged_in(make_member("eve", red="owner"))

    def answer(method, url, name):
        response = send(eve, method, url.replace("photos", name))
        is_json = url.startswith("/api/")
        return response.status_code, is_json and response.text.replace(name, "")

    for path, methods in addresses():
        if "/buckets/" in path or "trace" in path:
            url = f"{path}?bucket=photos&key=cat"
            for method in methods if path.startswith("/api/") else ["get"]:
                assert answer(method, url, "photos") == answer(method, url, "absent"), url


@pytest.mark.parametrize("role", ["reader", "writer", "owner"])
def test_no_link_refuses_a_member(role):
    client = logged_in(make_member("mia", blue=role))
    waiting = [
        "/admin/buckets/",
        *(f"/admin/search/?q={q}" for q in ("photos/c", "policy", "keys")),
    ]
    seen = set()
    while waiting:
        url = waiting.pop()
        parts = urlsplit(url)
        query = parse_qs(parts.query)
        kind = parts.path, *query.get("name", ()), "version_id" in query, "deleted" in query
        if kind in seen and "q" not in query:
            continue
        seen.add(kind)
        response = client.get(url, follow=True)
        assert response.status_code == 200, url
        # The pages of the manual are the same for everybody; `test_manual.py` follows their links.
        is_manual = parts.path.startswith("/admin/docs/")
        if response["Content-Type"].startswith("text/html") and not is_manual:
            links = re.findall(r'<a [^>]*href="([/?][^"]*)"', response.text)
            waiting += [urljoin(url, html.unescape(link)) for link in links]

    assert {"/admin/buckets/object/", "/admin/buckets/job/"} <= {kind[0] for kind in seen}

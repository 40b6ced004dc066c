"""Who may call each REST operation: compared with `tests/vectors/rest-permissions.txt`."""

import re
from pathlib import Path

import pytest
from django.contrib.auth.models import AnonymousUser, Permission, User
from django.test import Client, RequestFactory
from django.urls import get_resolver, resolve
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.test import APIRequestFactory, force_authenticate
from rest_framework.views import APIView

from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.people import services
from rs3gw.people.api_authentication import RolePermission, declared_permission
from rs3gw.people.core.roles import STAFF_ROLES
from rs3gw.people.models import ApiToken

TABLE = Path(__file__).parents[2] / "vectors" / "rest-permissions.txt"
METHODS = ("get", "post", "put", "patch", "delete")


def operations(patterns=None, prefix="/"):
    """Yield method and path of each REST operation; parameters read `{}`."""
    for pattern in get_resolver().url_patterns if patterns is None else patterns:
        route = prefix + str(pattern.pattern).removeprefix("^")
        if hasattr(pattern, "url_patterns"):
            yield from operations(pattern.url_patterns, route)
        elif view := getattr(pattern.callback, "cls", None):
            path = re.sub(r"\(\?P<\w+>[^)]*\)|<[^>]*>", "{}", route).rstrip("/?$")
            served = getattr(pattern.callback, "actions", None) or dir(view)
            for method in METHODS:
                if method in served and method in view.http_method_names:
                    yield method.upper(), path


def view_at(path):
    """Return the view that serves a path, set up as for a request."""
    callback = resolve(path.replace("{}", "1")).func
    view = callback.cls(**callback.initkwargs)
    for method, action in getattr(callback, "actions", {}).items():
        setattr(view, method, getattr(view, action))
    return view


def is_allowed(view, method, path, user, token_role=None):
    request = Request(RequestFactory().generic(method, path.replace("{}", "1")))
    request.user, request.auth = user, token_role and ApiToken(role=token_role)
    return all(check.has_permission(request, view) for check in view.get_permissions())


class PermissionRecorder:
    """A member of staff who has every permission, and remembers which were asked for."""

    is_active = is_staff = True

    def __init__(self):
        self.asked = []

    def has_perm(self, name):
        self.asked.append(name)
        return True


@pytest.fixture
def callers(node):
    """Callers from the least to the most trusted. Staff have a login and no permission."""
    return {
        "anonymous": AnonymousUser(),
        "not-staff": User.objects.create_user("not-staff"),
        "staff": User.objects.create_user("staff", is_staff=True),
        **{role.value: services.make_person(username=role, role=role) for role in STAFF_ROLES},
    }


def table_row(method, path, callers):
    """Return the operation's line of the table, from what the permission checks decide."""
    view, recorder = view_at(path), PermissionRecorder()
    people = {name: is_allowed(view, method, path, user) for name, user in callers.items()}
    tokens = {role: is_allowed(view, method, path, callers["admin"], role) for role in STAFF_ROLES}
    for decisions in (people, tokens):
        assert list(decisions.values()) == sorted(decisions.values()), (method, path)
    for person in STAFF_ROLES:
        for token in STAFF_ROLES:
            both = people[person] and tokens[token]
            assert is_allowed(view, method, path, callers[person], token) == both, (method, path)
    is_allowed(view, method, path, recorder)
    lowest = [next((name for name in one if one[name]), "nobody") for one in (people, tokens)]
    return " ".join([method, path, *lowest, *(recorder.asked or ["-"])])


def test_endpoint_permissions_match_expected_table(callers):
    rows = [row for row in TABLE.read_text().splitlines() if not row.startswith("#")]

    assert [table_row(*row.split()[:2], callers) for row in rows] == rows


def test_every_operation_declares_an_existing_permission(node):
    rows = Permission.objects.values_list("content_type__app_label", "codename")
    known = {ANY_LOGIN, *(f"{app}.{name}" for app, name in rows)}
    own_checks, undeclared = set(), set()
    for method, path in operations():
        view = view_at(path)
        if RolePermission not in view.permission_classes:
            own_checks.add(path)
        elif declared_permission(view, method) not in known:
            undeclared.add((method, path))

    assert undeclared == set(), "give the view `access = Access(read=..., change=...)`"
    assert own_checks == {
        "/api/token",
        "/api/invitations/sign-up",
        "/api/schema",
        "/api/docs",
        "/metrics",
    }


def test_public_status_opens_four_reads_and_nothing_else(callers, settings):
    def allowed():
        anybody = callers["anonymous"]
        return {one for one in operations() if is_allowed(view_at(one[1]), *one, anybody)}

    before = allowed()
    settings.RS3GW_PUBLIC_STATUS = True

    status = ["/api/cluster/status", "/api/cluster/nodes", "/api/cluster/replication", "/metrics"]
    assert allowed() - before == {("GET", path) for path in status}


def test_viewers_may_change_nothing_but_their_own_tokens(callers):
    allowed = {
        path
        for method, path in operations()
        if method != "GET" and is_allowed(view_at(path), method, path, callers["viewer"])
    }
    previews = {"/api/alerts/preview", "/api/config/plan", "/api/outage", "/api/rules/preview"}
    previews.add("/api/buckets/{}/space/next")

    # These need the code of an invitation.
    allowed -= {"/api/invitations/accept", "/api/invitations/sign-up"}
    assert allowed - previews == {"/api/token", "/api/tokens", "/api/tokens/{}"}


@pytest.mark.parametrize(
    ("declared", "statuses"),
    [
        ({}, [403, 403, 403]),
        ({"access": Access(read=ANY_LOGIN)}, [200, 200, 403]),
        ({"access": Access(change="storage.change_bucket")}, [403, 403, 200]),
    ],
)
def test_undeclared_operation_is_refused_even_for_admins(operator, declared, statuses):
    handlers = dict.fromkeys(("get", "post"), lambda *_: Response())
    view = type("NewView", (APIView,), handlers | declared).as_view()
    responses = []
    for method in ("GET", "HEAD", "POST"):
        request = APIRequestFactory().generic(method, "/api/new")
        force_authenticate(request, operator)
        responses.append(view(request))

    assert [response.status_code for response in responses] == statuses
    assert "does not declare who may call it" in str(responses[statuses.index(403)].data)


def test_head_and_options_need_the_permission_to_read(callers):
    client = Client()
    client.force_login(callers["viewer"])

    assert client.head("/api/people/").status_code == 403
    assert client.options("/api/people/").status_code == 403
    assert client.head("/api/conflicts/1/content/").status_code == 403
    assert client.head("/api/buckets/").status_code == 200
    assert client.options("/api/trace/copy").status_code == 200
    assert client.get("/api/trace/copy").status_code == 405


def test_event_log_hides_setting_values_and_key_material(callers, make_events):
    [event] = make_events(1)
    encryption = {"alg": "SSE-C", "key_md5": "hash-of-the-key"}
    event.payload = {"value": {"secret": "sealed-text"}, "headers": {"encryption": encryption}}
    event.save()
    client = Client()
    client.force_login(callers["viewer"])

    for path in ("/api/events/", f"/admin/replication/replicationeventrecord/{event.pk}/change/"):
        text = client.get(path).text
        assert "SSE-C" in text
        assert "sealed-text" not in text
        assert "hash-of-the-key" not in text

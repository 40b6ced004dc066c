"""Join tokens from the admin, by REST and from the command line."""

import json
from io import StringIO

import pytest
from django.contrib.auth.models import Permission, User
from django.urls import reverse
from rest_framework.test import APIClient

from cluster.core.token_states import parse_token, region_and_seeds
from cluster.models import JoinToken
from tests.helpers.command_lines import CommandFailed, call_rs3gw
from tests.integration.cluster.newcomer import Newcomer

LIST = "admin:cluster_jointoken_changelist"


@pytest.fixture
def browser(client):
    client.force_login(User.objects.create_superuser("root"))
    return client


@pytest.fixture
def administrator():
    client = APIClient()
    client.force_authenticate(User.objects.create_superuser("ann"))
    return client


def _run(*words):
    out = StringIO()
    call_rs3gw("join_token", *words, stdout=out)
    return out.getvalue()


def _act(browser, action):
    data = {"action": action, "_selected_action": [row.pk for row in JoinToken.objects.all()]}
    answer = browser.post(reverse(LIST), data, follow=True)
    return [str(message) for message in answer.context["messages"]]


def _make(browser):
    words = {"lifetime": "3600", "is_preapproved": ""}
    return browser.post(reverse("admin:cluster_jointoken_add"), words)


def test_admin_creates_token_and_shows_it_once(seeded, browser):
    seeded("node-2")

    page = _make(browser)

    token = dict(page.context["values"])["Token"]
    command = dict(page.context["values"])["Command"]
    assert command == f"rs3gw setup --systemd {token}"
    assert region_and_seeds(token) == ("us-east-1", ["node-1:9001", "node-2:9001"])
    assert "no-store" in page["Cache-Control"]
    assert JoinToken.objects.get().token_id == parse_token(token)[0]
    assert token not in browser.get(reverse(LIST)).content.decode()


def test_waiting_node_is_approved_in_the_admin(seeded, browser):
    seeded()
    new = Newcomer(dict(_make(browser).context["values"])["Token"])
    new.ask()

    page = browser.get(reverse(LIST)).content.decode()
    assert "Waiting for approval" in page
    assert JoinToken.objects.get().fingerprint in page
    assert _act(browser, "approve") == ["Approved new-1. It joins within a few seconds."]
    assert "sealed" in new.ask().json()
    (message,) = _act(browser, "revoke")
    assert "Remove that node instead" in message
    row = JoinToken.objects.get()
    shown = browser.get(reverse("admin:cluster_jointoken_change", args=[row.pk]))
    assert "root on node-1" in shown.content.decode()
    assert b'name="_save"' not in shown.content


def test_waiting_node_is_refused_in_the_admin(seeded, browser):
    seeded()
    new = Newcomer(dict(_make(browser).context["values"])["Token"])

    assert "No node waits" in _act(browser, "refuse")[0]
    new.ask()
    assert _act(browser, "refuse") == ["Refused new-1."]
    assert new.ask().status_code == 409


def test_creating_token_requires_permission(seeded, client):
    seeded()
    user = User.objects.create_user("viewer", is_staff=True)
    user.user_permissions.add(Permission.objects.get(codename="view_jointoken"))
    client.force_login(user)

    assert client.get(reverse(LIST)).status_code == 200
    assert _make(client).status_code == 403
    user.user_permissions.add(Permission.objects.get(codename="change_jointoken"))
    assert _make(client).status_code == 200


def test_rest_creates_token_and_approves_node(seeded, administrator):
    seeded()
    made = administrator.post("/api/cluster/join-tokens", {"expires_seconds": 600}, format="json")
    path = f"/api/cluster/join-tokens/{made.json()['token_id']}"
    new = Newcomer(made.json()["token"])

    assert made.status_code == 201
    assert administrator.post(f"{path}/approve").status_code == 409
    new.ask()
    (listed,) = administrator.get("/api/cluster/join-tokens").json()["tokens"]
    assert (listed["state"], listed["node_id"]) == ("waiting", "new-1")
    assert "token" not in listed
    assert administrator.post(f"{path}/approve").json()["changed_by"] == "ann on node-1"
    assert "sealed" in new.ask().json()


def test_rest_refuses_nodes_revokes_tokens_and_checks_permissions(seeded, administrator):
    seeded()
    path = "/api/cluster/join-tokens"
    ids = [administrator.post(path, {}, format="json").json()["token_id"] for _ in range(2)]

    assert administrator.post(f"{path}/{ids[0]}/revoke").json()["state"] == "revoked"
    assert administrator.post(f"{path}/{ids[1]}/refuse").status_code == 409
    assert administrator.post(f"{path}/none/revoke").status_code == 409
    assert administrator.post(path, {"expires_seconds": 1}, format="json").status_code == 400
    assert APIClient().post(path).status_code in {401, 403}
    assert APIClient().post(f"{path}/{ids[1]}/revoke").status_code in {401, 403}


def test_command_creates_token_and_approves_node(seeded):
    seeded()
    made = json.loads(_run("create", "--expires", "2h", "--json"))
    new = Newcomer(made["token"])
    new.ask()

    (listed,) = json.loads(_run("list", "--json"))
    assert (listed["state"], listed["node"]) == ("waiting", "new-1")
    assert listed["fingerprint"] in _run("list")
    assert _run("approve", new.token_id) == f"The token {new.token_id} of new-1 is approved.\n"
    assert "sealed" in new.ask().json()


def test_token_command_prints_join_command_and_errors(seeded):
    seeded()

    said = _run("create", "--approved")

    assert "rs3gw join --token rs3gw-join." in said
    assert "--seed node-1:9001" in said
    token_id = JoinToken.objects.get(is_preapproved=True).token_id
    assert "revoked" in _run("revoke", token_id)
    for words in (["create", "--expires", "soon"], ["refuse", token_id], ["approve", "none"]):
        with pytest.raises(CommandFailed):
            _run(*words)

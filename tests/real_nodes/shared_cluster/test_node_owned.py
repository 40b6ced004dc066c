"""What belongs to one node can be seen and changed through any other, and never by mistake."""

import os
import re
import signal

import pytest
import requests

from tests.helpers.nodes.admin_sessions import AdminSession
from tests.helpers.nodes.cluster import wait_until

LANES = "replication/lane/"
PASSWORD = "a long enough password"


@pytest.fixture
def names(east):
    return [node["node_id"] for node in east]


@pytest.fixture
def admin(cluster, east):
    """A browser that reaches only the first node."""
    return AdminSession(east[0], cluster.report["admin_user"], cluster.report["admin_password"])


def lane_states(cluster, node):
    return {lane["state"] for lane in cluster.api(node, "GET", "/api/lanes/")["results"]}


def entries_on(cluster, node, action):
    entries = cluster.api(node, "GET", "/api/audit/")["results"]
    return [entry for entry in entries if action in entry["action"]]


def token_of(cluster, east, name, token_role=None, **person):
    """Make a person, wait until every node knows them, and return the header of their token."""
    cluster.api(east[0], "POST", "/api/people/", {"username": name, "password": PASSWORD, **person})
    for node in east:
        wait_until(lambda n=node: name in cluster.request(n, "GET", "/api/people/").text, 20, name)
    login = {"username": name, "password": PASSWORD} | ({"role": token_role} if token_role else {})
    token = requests.post(f"{east[0]['s3_url']}/api/token/", json=login, timeout=60).json()["token"]
    return {"Authorization": f"Token {token}"}


def test_named_node_answers_whichever_node_is_asked(cluster, east, names):
    for node in east:
        for name in names:
            answer = cluster.request(node, "GET", f"/api/settings?node={name}")
            assert answer.headers["X-Rs3gw-Node"] == name
            assert f"{name}/" in answer.text or f'"{name}"' in answer.text
        found = cluster.api(node, "GET", "/api/lanes/?node=all")["nodes"]
        assert [(one["node"], one["unknown"]) for one in found] == [(name, "") for name in names]
        for one in found:
            destinations = {lane["destination"] for lane in one["answer"]["results"]}
            assert destinations & set(names) == set(names) - {one["node"]}


def test_rest_change_happens_at_its_node_and_is_audited_there(cluster, east, names):
    lane = cluster.api(east[0], "GET", f"/api/lanes/?node={names[1]}")["results"][0]["id"]
    cluster.api(east[0], "POST", f"/api/lanes/{lane}/pause/?node={names[1]}")
    states = [lane_states(cluster, node) for node in east]
    cluster.api(east[2], "POST", f"/api/lanes/{lane}/resume/?node={names[1]}")

    assert ["paused" in one for one in states] == [False, True, False]
    assert "paused" not in lane_states(cluster, east[1])
    (entry, *_) = entries_on(cluster, east[1], f"/api/lanes/{lane}/pause")
    assert (entry["who"], entry["via"]) == (cluster.report["admin_user"], "api")


def test_list_in_the_admin_has_all_nodes_and_acts_at_the_ticked_rows(cluster, east, names, admin):
    rows = re.findall(r'name="_selected_action" value="([^"]+)"', admin.get(LANES).text)
    assert {row.partition("/")[0] for row in rows} == set(names)
    ticked = next(row for row in rows if row.startswith(f"{names[2]}/"))

    page = admin.post(LANES, {"action": "pause", "_selected_action": ticked})
    states = [lane_states(cluster, node) for node in east]
    own_list = admin.post(
        f"node/{names[2]}/{LANES}", {"action": "resume", "_selected_action": ticked}
    )

    assert ["paused" in one for one in states] == [False, False, True]
    assert f"On {names[2]}: Lanes paused: 1." in page.text
    assert own_list.url.endswith(f"/admin/node/{names[2]}/{LANES}")
    assert "1 resumed." in own_list.text
    assert "paused" not in lane_states(cluster, east[2])
    link = f"node/{ticked.replace('/', f'/{LANES}')}/change/"
    assert f'href="/admin/{link}"' in page.text
    assert admin.get(link).status_code == 200
    audit_log = admin.get("audit/auditentry/").text
    assert f"/admin/node/{names[2]}/audit/auditentry/" in audit_log


@pytest.mark.parametrize(
    ("name", "rights", "may_read"),
    [
        ("relayed-viewer", {"role": "viewer"}, True),
        ("relayed-limited", {"role": "admin", "token_role": "viewer"}, True),
        ("relayed-member", {"role": "member", "accounts": {"root": "owner"}}, False),
    ],
)
def test_person_has_no_more_rights_through_another_node(cluster, east, name, rights, may_read):
    if rights["role"] == "member":
        cluster.api(east[0], "POST", "/api/s3-users/", {"user_id": "relayed-team"})
        rights = rights | {"accounts": {"relayed-team": "owner"}}
    headers, other = token_of(cluster, east, name, **rights), east[1]["node_id"]
    lane = cluster.api(east[1], "GET", "/api/lanes/")["results"][0]["id"]

    def status(method, path):
        url = east[0]["s3_url"] + path
        return requests.request(method, url, headers=headers, timeout=60).status_code

    assert status("GET", f"/api/lanes/?node={other}") == (200 if may_read else 403)
    assert status("GET", "/api/lanes/?node=all") == (200 if may_read else 403)
    assert status("GET", f"/api/audit/?node={other}") == 403
    assert status("POST", f"/api/lanes/{lane}/pause/?node={other}") == 403
    assert "paused" not in lane_states(cluster, east[1])


def test_frozen_node_is_unknown_and_does_not_act_later(cluster, east, names, admin):
    lane = cluster.api(east[2], "GET", "/api/lanes/")["results"][0]["id"]
    login = (cluster.report["admin_user"], cluster.report["admin_password"])
    group = os.getpgid(cluster.status_of(names[2])["pids"]["web"])
    os.killpg(group, signal.SIGSTOP)
    try:
        found = cluster.api(east[0], "GET", "/api/failures?node=all")["nodes"]
        url = f"{east[0]['s3_url']}/api/lanes/{lane}/pause/?node={names[2]}"
        refused = requests.post(url, auth=login, timeout=60)
        page = admin.get(LANES)
    finally:
        os.killpg(group, signal.SIGCONT)

    assert [one["unknown"] for one in found] == ["", "", f"{names[2]} does not answer."]
    assert refused.status_code == 503
    assert refused.json()["message"] == f"{names[2]} does not answer. Nothing was changed."
    assert f"{names[2]} does not answer." in page.text
    cluster.wait_healthy()
    assert ["paused" in lane_states(cluster, node) for node in east] == [False] * 3

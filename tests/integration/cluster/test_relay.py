"""Requests that name a node: who may send them, what the node admits, and what is unknown."""

import json
from dataclasses import replace

import pytest
from django.contrib.auth.models import Permission, User
from django.test import Client

from cluster.core import announced_levels, diagnoses
from cluster.errors import PeerTooOld
from cluster.relay import answering
from cluster.relay.envelopes import RequestEnvelope, ResponseEnvelope
from rs3gw.audit import services as audit
from rs3gw.audit.models import AuditEntry
from rs3gw.common import json_codec
from rs3gw.common.releases import OLDEST_NEIGHBOUR, Level
from rs3gw.common.web.node_urls import at_node, without_node
from rs3gw.people import services, sources
from rs3gw.people.core.roles import Role
from rs3gw.people.relayed_logins import RelayedLogin, RelayedToken
from tests.helpers.team_members import logged_in, make_member

AUDIT_LOG = "/admin/audit/auditentry/"


@pytest.fixture
def peer(settings, network, seeded, ticker):
    """node-2, which runs the last release, beside node-3, which is too old."""
    add = network.add
    levels = {"node-2": OLDEST_NEIGHBOUR, "node-3": Level.V0_5_0}
    network.add = lambda name: add(
        name, version=levels[name].release, metadata={announced_levels.LABEL: str(levels[name])}
    )
    current, too_old = seeded("node-2", "node-3")

    def refuse(*_):
        """The real transport raises this before it sends anything."""
        raise PeerTooOld.at("node-3", diagnoses.too_old(Level.V0_5_0))

    too_old.handle = refuse
    current.on_relay = lambda _: json_codec.encode(ResponseEnvelope(status=200, body=b"[]"))
    return current


@pytest.fixture
def olga():
    return services.make_person(username="olga", role=Role.ADMIN)


def relayed_by(peer):
    return [
        json_codec.decode(RequestEnvelope, data) for name, data in peer.received if name == "relay"
    ]


def request_of(login, path="/api/audit/", **fields):
    return RequestEnvelope(
        **{"node_id": "node-1", "method": "GET"} | fields,
        login=login,
        path=path,
        host="s3.example.com",
        is_secure=True,
        client_address="127.0.0.7",
    )


def test_address_names_one_node():
    assert at_node("/admin/disks/?a=b", "node-2") == "/admin/node/node-2/disks/?a=b"
    assert at_node("/admin/node/node-1/disks/", "node-2") == "/admin/node/node-2/disks/"
    assert at_node("/admin/disks/", "") == without_node("/admin/node/n/disks/") == "/admin/disks/"
    assert without_node("/admin/nodes/node-1/leave/") == "/admin/nodes/node-1/leave/"


def test_all_nodes_are_listed_and_an_older_one_is_unknown(peer, olga):
    nodes = logged_in(olga).get("/api/tasks?node=all").json()["nodes"]

    assert [one["node"] for one in nodes] == ["node-1", "node-2", "node-3"]
    assert nodes[0]["answer"] and nodes[1]["answer"] == []
    assert nodes[2]["answer"] is None
    assert "node-3 runs 0.5.0" in nodes[2]["unknown"]


def test_request_travels_with_its_person_and_without_their_secret(peer, olga):
    _, secret = services.make_token(olga, role=Role.OPERATOR)

    answer = Client().get("/api/tasks?node=node-2", headers={"Authorization": f"Token {secret}"})

    (sent,) = relayed_by(peer)
    assert (answer.text, sent.node_id, sent.path) == ("[]", "node-2", "/api/tasks")
    assert (sent.login.name, sent.login.role, sent.login.token.role) == (
        "olga",
        "admin",
        "operator",
    )
    assert secret not in repr(peer.received)


@pytest.mark.parametrize(
    ("node", "status", "text"),
    [
        ("node-2", 503, "node-2 does not answer. Nothing was changed."),
        ("node-3", 503, "Changes wait until then. Nothing was changed."),
        ("node-9", 404, "no node of that name"),
        ("all", 400, "A change needs the name of one node."),
    ],
)
def test_change_never_falls_back_to_the_node_that_got_it(peer, olga, node, status, text):
    peer.is_down = True

    answer = logged_in(olga).post(f"/api/cluster/nodes/node-1/leave?node={node}")

    assert (answer.status_code, text in answer.text) == (status, True)
    assert logged_in(olga).get("/api/cluster/nodes/node-1").json()["state"] == "active"


def test_member_of_a_team_reaches_no_node(peer):
    client = logged_in(make_member("ada"))

    for address in ("/api/tasks?node=node-2", "/api/tasks?node=all", at_node(AUDIT_LOG, "node-2")):
        assert client.get(address).status_code == 403
    assert relayed_by(peer) == []


def test_page_of_a_silent_node_says_so(peer, olga):
    peer.is_down = True

    own, whole = (logged_in(olga).get(url) for url in (at_node(AUDIT_LOG, "node-2"), AUDIT_LOG))

    assert (own.status_code, "node-2 does not answer." in own.text) == (503, True)
    assert "node-2 does not answer." in whole.text and "node-3 runs 0.5.0" in whole.text
    assert "No entries on the nodes that answer" in whole.text


def test_list_of_the_region_has_the_newest_rows_first(peer, olga):
    client = logged_in(olga)
    audit.record(audit.Action(who="photographer", via="api", action="POST /api/buckets/"))
    made_at = AuditEntry.objects.get().at.timestamp()
    rows = [{"cells": [f"<th>entry {n}</th>"], "time": made_at + 10.5 - n} for n in range(50)]
    listed = {"rows": rows, "count": 50, "is_capped": False, "warnings": []}
    reply = ResponseEnvelope(status=200, body=json.dumps(listed).encode())
    peer.on_relay = lambda _: json_codec.encode(reply)

    first, second = client.get(AUDIT_LOG).text, client.get(f"{AUDIT_LOG}?p=2").text

    assert first.index("entry 10<") < first.index("<div>photographer") < first.index("entry 11<")
    assert "At least 51 entries" in first
    assert "entry 49<" in second and "entry 49<" not in first and "entry 48<" not in second


@pytest.mark.parametrize(
    ("login", "refusal"),
    [
        (RelayedLogin(name="nobody", role="admin"), "does not know the login"),
        (RelayedLogin(name="olga", role="viewer"), "with other rights"),
        (RelayedLogin(name="olga", role="admin", is_shared=True), "with other rights"),
        (
            RelayedLogin(
                name="olga", role="admin", token=RelayedToken(digest="e" * 64, role="admin")
            ),
            "has seen it end",
        ),
    ],
)
def test_node_admits_only_a_person_whom_it_knows_alike(olga, login, refusal):
    sources.end("e" * 64)

    assert refusal in answering.answer(request_of(login)).refusal


def test_individual_permissions_must_be_the_same_at_both_nodes():
    bob = User.objects.create_user("bob", is_staff=True)
    bob.user_permissions.add(Permission.objects.get(codename="view_auditentry"))
    logins = [RelayedLogin(name="bob", permissions=one) for one in ([], ["audit.view_auditentry"])]

    assert [answering.answer(request_of(login)).status for login in logins] == [403, 200]


def test_role_of_a_token_holds_at_the_named_node(olga):
    login = RelayedLogin(name="olga", role="admin")
    limited = replace(login, token=RelayedToken(digest="a" * 64, role="viewer"))

    assert [answering.answer(request_of(one)).status for one in (login, limited)] == [200, 403]


def test_node_that_has_taken_over_an_address_does_not_answer_for_the_former_one(olga):
    request = request_of(RelayedLogin(name="olga", role="admin"), node_id="node-2")

    assert "where node-1 answers" in answering.answer(request).refusal


@pytest.mark.parametrize(
    "path", ["password_change/", "auth/user/", "logout/", "node/node-1/tasks/"]
)
def test_pages_that_need_a_session_and_second_nodes_are_not_relayed(olga, path):
    assert logged_in(olga).get(f"/admin/node/node-1/{path}").status_code == 404


@pytest.mark.parametrize(
    ("login", "via"),
    [
        (RelayedLogin(name="olga", role="admin"), "api"),
        (RelayedLogin(name="root", is_command=True), "command"),
    ],
)
def test_audit_log_names_the_person_and_their_address(olga, login, via):
    answering.answer(request_of(login, "/api/work/none/pause", method="POST"))

    entry = AuditEntry.objects.get()
    assert (entry.who, entry.via, entry.address) == (login.name, via, "127.0.0.7")

"""The admin pages of the membership."""

import pytest
from django.contrib.auth.models import Permission, User
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from cluster.core.removed_nodes import Removal, Removals
from cluster.models import LeaveRun, Node, NodeTransition
from cluster.services import leaving, member_table, removal

QUERIES_MAX = 16


@pytest.fixture
def browser(client):
    client.force_login(User.objects.create_superuser("root"))
    return client


@pytest.mark.usefixtures("lasting_caches")
def test_node_list_uses_constant_number_of_queries(seeded, browser):
    seeded(*[f"node-{number}" for number in range(2, 12)])
    Node.objects.filter(node_id="node-3").update(liveness="failed")

    with CaptureQueriesContext(connection) as queries:
        answer = browser.get(reverse("admin:cluster_node_changelist"), {"q": "node"})

    assert answer.status_code == 200
    text = answer.content.decode()
    assert text.count("chip-ok") == 10
    assert text.count("chip-bad") == 1
    assert len(queries) <= QUERIES_MAX


def test_node_page_is_read_only_and_shows_history(seeded, browser, row_of):
    seeded("node-2")
    path = reverse("admin:cluster_node_change", args=[row_of("node-1").pk])

    answer = browser.get(path)

    assert answer.status_code == 200
    assert "has joined" in answer.content.decode()
    assert b'name="_save"' not in answer.content
    assert browser.post(path, {"node_id": "other"}).status_code == 403
    assert browser.get(reverse("admin:cluster_node_add")).status_code == 403


@pytest.mark.usefixtures("lasting_caches")
def test_state_history_has_its_own_list_page(seeded, browser):
    seeded("node-2")

    with CaptureQueriesContext(connection) as queries:
        answer = browser.get(reverse("admin:cluster_nodetransition_changelist"))

    assert answer.status_code == 200
    assert len(queries) <= QUERIES_MAX
    step = NodeTransition.objects.first()
    page = browser.get(reverse("admin:cluster_nodetransition_change", args=[step.pk]))
    assert page.status_code == 200


def test_leave_page_shows_progress(seeded, browser, ticker):
    seeded("node-2")

    leaving.request_leave("ann")
    page = browser.get(reverse("admin:cluster_leaverun_changelist"))
    assert b"Waiting for the worker" in page.content
    ticker.run(1)
    page = browser.get(reverse("admin:cluster_leaverun_change", args=[LeaveRun.objects.get().pk]))
    assert b"Has left" in page.content


def test_admin_of_removed_node_explains_refused_writes(seeded, browser):
    seeded("node-2")
    actor = member_table.own_row().actor
    gone = Removal(node_id="node-1", actor=actor, epoch=2, removed_by="ann", at_ms=1)
    removal.merge_removals(Removals([gone]))

    page = browser.get(reverse("admin:cluster_node_changelist"))
    assert b"was removed from the cluster by ann (epoch 2)" in page.content
    page = browser.get(reverse("admin:cluster_removednode_changelist"))
    assert b"node-1" in page.content


def test_read_only_user_sees_no_actions(seeded, client):
    seeded("node-2")
    user = User.objects.create_user("viewer", is_staff=True)
    user.user_permissions.add(Permission.objects.get(codename="view_node"))
    client.force_login(user)

    answer = client.get(reverse("admin:cluster_node_changelist"))

    assert answer.status_code == 200
    assert b"replace_secret" not in answer.content

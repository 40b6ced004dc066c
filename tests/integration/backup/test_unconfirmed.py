"""A restored or copied node acts on nothing until it is confirmed, and says so."""

import io
import json
import re
from types import SimpleNamespace

import pytest
from django.contrib.auth import get_user_model
from django.test import Client
from django.urls import get_resolver, reverse

from cluster.transport import PeerClient, PeerUnreachable
from replication.log.writes import object_writes
from replication.regions.s3_endpoints.endpoint_client import EndpointConfig, open_client
from rs3gw.alerts import webhook
from rs3gw.alerts.errors import ChannelError
from rs3gw.audit.models import AuditEntry
from rs3gw.celery import app
from rs3gw.common import identity, node_confirmation
from rs3gw.common.node_confirmation import Cause
from rs3gw.notifications import webhook_and_broker_clients
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role
from rs3gw.s3.tasks import expire_objects
from tests.helpers.command_lines import CommandFailed, call_rs3gw
from tests.helpers.fixtures.operator_node import (  # noqa: F401
    api,
    bucket,
    console,
    no_worker_wakeups,
    node,
    operator,
)
from tests.integration.cluster.peer_caller import PeerCaller
from tests.integration.replication.regions.region_pair import put, texts
from tests.integration.s3.in_process import client_of_views

pytestmark = pytest.mark.usefixtures("node")
NOBODY = "127.0.0.1:9"


def test_unconfirmed_node_runs_only_harmless_background_tasks(monkeypatch):
    app.loader.import_default_modules()
    tasks = {name: task for name, task in app.tasks.items() if not name.startswith("celery.")}
    assert {entry["task"] for entry in app.conf.beat_schedule.values()} <= tasks.keys()
    for task in tasks.values():
        monkeypatch.setattr(task, "run", lambda: "ran")

    node_confirmation.mark_unconfirmed()
    assert {name for name, task in tasks.items() if task()} == {
        "cluster.tasks.gossip",
        "replication.tasks.sum_index",
        "rs3gw.backup.tasks.rehearse",
        "rs3gw.storage.tasks.check_disks",
        "rs3gw.storage.tasks.check_keyring",
        "rs3gw.storage.tasks.measure_buckets",
    }
    node_confirmation.confirm()
    assert all(task() for task in tasks.values())


def test_outgoing_clients_raise_while_node_is_unconfirmed(settings):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    node_confirmation.mark_unconfirmed()
    access = EndpointConfig(
        endpoint=f"http://{NOBODY}",
        signing_region="us-east-1",
        addressing="path",
        access_key="a",
        secret_key="s",
    )
    for send in (
        lambda: PeerClient(NOBODY).request("POST", "/_cluster/events"),
        lambda: PeerClient(NOBODY).send_stream("PUT", "/_cluster/blob/0", [b"x"], 1),
        lambda: open_client(access).delete_object(Bucket="photos", Key="a"),
        lambda: open_client(access).put_object(Bucket="photos", Key="a"),
        lambda: webhook.post(f"http://{NOBODY}/", "secret", b"{}"),
        lambda: webhook_and_broker_clients.connect(SimpleNamespace()).__enter__(),
    ):
        with pytest.raises(
            (PeerUnreachable, ChannelError, webhook_and_broker_clients.TargetFailed),
            match="confirm",
        ):
            send()


def test_unconfirmed_node_refuses_all_peer_requests(settings):
    settings.ROOT_URLCONF = "rs3gw.peer_urls"
    member = PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET)
    node_confirmation.mark_unconfirmed()
    answers = {}
    for top in get_resolver().url_patterns:
        for inner in getattr(top, "url_patterns", [SimpleNamespace(pattern="")]):
            path = re.sub("<.*>", "x", f"/{top.pattern}{inner.pattern}")
            answers[path] = member.send("GET", path).status_code
    assert answers["/_cluster/events"] == answers["/_cluster/ping"] == 503
    # Callers need it to trust the refusals.
    assert answers.pop("/_cluster/tls/proof") == 200
    # Some paths are not for members.
    assert set(answers.values()) <= {401, 503}, answers


@pytest.fixture
def expiring(bucket, settings):  # noqa: F811
    """An unconfirmed node with two objects that a lifecycle rule would delete."""
    put(bucket, "a")
    put(bucket, "b")
    rule = {"ID": "mistake", "Status": "Enabled", "Filter": {}}
    client_of_views().put_bucket_lifecycle_configuration(
        Bucket="photos",
        LifecycleConfiguration={
            "Rules": [{**rule, "Expiration": {"Date": "2020-01-01T00:00:00Z"}}]
        },
    )
    node_confirmation.mark_unconfirmed()
    return bucket


def test_unconfirmed_node_previews_lifecycle_expirations_but_deletes_nothing(expiring, api):  # noqa: F811
    put(expiring, "c")
    object_writes.delete_object(bucket=expiring, key="c")
    expire_objects()
    assert sorted(texts("photos")) == ["a", "b"]
    shown = api.get("/api/confirmation").json()
    counts = [shown["effects"][n] for n in ("expiring_objects", "local_changes", "local_deletes")]
    assert (shown["is_confirmed"], shown["cause"], counts) == (False, "restored", [2, 2, 1])
    assert api.get("/healthz/ready").status_code == 200
    assert api.get("/healthz/buckets/photos?require=writable").status_code == 503
    assert b"rs3gw_node_unconfirmed 1.0" in api.get("/metrics").content

    assert api.post("/api/confirmation").json()["is_confirmed"]

    assert AuditEntry.objects.filter(who="olga", action__contains="confirmation").exists()
    expire_objects()
    assert texts("photos") == {}


def test_unconfirmed_node_shows_banner_and_only_admins_can_confirm_it(expiring, console):  # noqa: F811
    url = reverse("admin:confirmation")
    for page in ("admin:index", "admin:buckets", "admin:auth_user_changelist"):
        assert "Review and confirm" in console.get(reverse(page)).text
    assert "off until this node is confirmed" in console.get(reverse("admin:index")).text
    assert "delete 2 objects and 0 older versions in photos" in console.get(url).text
    otto = get_user_model().objects.create_user("otto", is_staff=True)
    people.change_person(otto, role=Role.OPERATOR)
    other = Client()
    other.force_login(otto)
    assert "Only an admin can confirm" in other.get(url).text
    assert other.post(url).status_code == other.post("/api/confirmation").status_code == 403

    assert "This node is unconfirmed" not in console.post(url, follow=True).text
    assert node_confirmation.is_confirmed()


def test_confirm_command_requires_yes_flag(expiring, settings):
    said = io.StringIO()
    call_rs3gw("confirm", "--dry-run", "--json", stdout=said)
    assert json.loads(said.getvalue())["effects"]["expiring_buckets"] == ["photos"]
    with pytest.raises(CommandFailed, match="--yes"):
        call_rs3gw("confirm", stdout=said)
    settings.RS3GW_STAY_UNCONFIRMED = True
    with pytest.raises(CommandFailed, match="RS3GW_STAY_UNCONFIRMED"):
        call_rs3gw("confirm", "--yes", "--force", stdout=said)
    settings.RS3GW_STAY_UNCONFIRMED = False
    assert not node_confirmation.is_confirmed()
    call_rs3gw("confirm", "--yes", stdout=said)
    assert node_confirmation.is_confirmed()


def test_confirming_copied_node_assigns_new_writer_id(node, api):  # noqa: F811
    node_confirmation.mark_unconfirmed(Cause.COPIED, "It is a copy.", shared_actor=node.actor)
    try:
        api.post("/api/confirmation")
        assert identity.load().actor != node.actor
    finally:
        identity.write(node)

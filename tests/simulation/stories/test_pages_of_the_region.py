"""The admin of one node shows the things of every node, and each button acts on its own node."""

import html
import re

import pytest
from django.contrib.auth import get_user_model
from django.test import Client

from cluster.region_pages import NO_NODE_NAMED
from replication.models import Delivery, HealingJob, JobKind, Lane, ReplicationEventRecord
from replication.repair.healing import audits
from rs3gw.common import clock
from rs3gw.people import services
from rs3gw.shared_people import people_registers
from rs3gw.shared_people.tasks import share_people
from rs3gw.storage.disks import disk_probes
from tests.integration.storage.disks.named_drives import own_drive

PAGES = (
    "disks/",
    "disks/lost-objects/",
    "events/",
    "events/?log=1",
    "work/",
    "tasks/",
    "settings/",
    "unknown-files/",
    "confirmation/",
    "notifications/",
    "move-from-minio/",
)


class Admin:
    """A person whose browser reaches only one node."""

    def __init__(self, node):
        self.node, self.client = node, Client()
        with node.entered():
            self.client.force_login(get_user_model().objects.get(username="olga"))

    def get(self, url):
        with self.node.entered():
            response = self.client.get(url)
        assert response.status_code == 200, url
        return html.unescape(response.text)

    def post(self, url, **fields):
        with self.node.entered():
            response = self.client.post(url, fields)
        assert response.status_code == 302, response.text.partition("<h1")[2]
        return self.get(response["Location"])


def addresses(page, label):
    """Return where the links and buttons with a label lead."""
    return re.findall(rf'(?:href|formaction)="([^"]+)"[^>]*>{re.escape(label)}<', page)


def count(node, rows):
    with node.entered():
        return rows.count()


def park_a_change(node):
    with node.entered():
        Delivery.objects.create(
            lane=Lane.objects.create(destination_kind="region", destination="eu", shard=0),
            event=ReplicationEventRecord.objects.first(),
            state="parked",
            cause="refused",
            created_at=clock.utcnow(),
        )


@pytest.fixture
def region(region_with_disks, monkeypatch):
    monkeypatch.setattr(disk_probes, "space_at", own_drive)
    region = region_with_disks(2, 2)
    with region.nodes[0].entered():
        get_user_model().objects.create_superuser("olga", password="known to all nodes")
        people_registers.publish_changes()
    region.wait(2)
    return region


@pytest.mark.usefixtures("pushes_in_this_thread")
def test_new_token_works_at_once_at_another_node_if_the_worker_has_shared_it(region, monkeypatch):
    first, second = region.nodes
    make_token = services.make_token

    def make_and_let_the_worker_run(*arguments, **options):
        made = make_token(*arguments, **options)
        share_people()
        return made

    monkeypatch.setattr(services, "make_token", make_and_let_the_worker_run)
    with first.entered():
        login = {"username": "olga", "password": "known to all nodes"}
        token = Client().post("/api/token/", login).json()["token"]

    with second.entered():
        answer = Client().get("/api/tokens/", headers={"Authorization": f"Token {token}"})
    assert answer.status_code == 200


def test_dead_disk_of_another_node_is_replaced_there(region):
    (first, second), dead = region.nodes, region.disks[2]
    admin = Admin(first)
    region.put_some(1)
    region.pull(dead)
    region.wait_for(lambda: first.api("GET", "disks/")["guide"]["steps"])

    page = admin.get("/admin/disks/")
    [url] = addresses(page, "Use the new disk")
    assert all(str(disk) in page for disk in region.disks)
    assert f"rs3gw disks replace {dead} --node {second.name}" in page
    assert f"Replace {dead} of {second.name}" in admin.get(url)
    dead.mkdir()

    assert NO_NODE_NAMED in admin.post(url.replace(f"node/{second.name}/", ""), path=dead)
    assert f"Replaced {dead} of {second.name}." in admin.post(url, path=dead)
    assert [disk["use"] for disk in first.api("GET", "disks/")["results"]] == ["in_use"] * 2
    assert "replaced" in [disk["use"] for disk in second.api("GET", "disks/")["results"]]


def test_silent_node_is_unknown_on_every_page_and_no_other_acts_for_it(region):
    first, second = region.nodes
    admin = Admin(first)
    assert [url for url in PAGES if "unknown-node" in admin.get(f"/admin/{url}")] == []
    drain = addresses(admin.get("/admin/disks/"), "Drain")[-1]

    region.stop(second)

    for url in PAGES:
        assert f"{second.name} does not answer" in admin.get(f"/admin/{url}"), url
    assert "No failures" not in admin.get("/admin/events/")
    with first.entered():
        assert admin.client.post(drain).status_code == 503
    assert count(first, HealingJob.objects.filter(kind=JobKind.DRAIN)) == 0


def test_failed_changes_are_listed_and_retried_by_node(region):
    first, second = region.nodes
    admin, parked = Admin(first), Delivery.objects.filter(state="parked")
    for node in region.nodes:
        node.api("POST", "buckets/", {"name": f"of-{node.name}"})
        park_a_change(node)

    page = admin.get("/admin/events/")
    _, retry = addresses(page, "Try again now")
    assert f"Changes of {second.name} that" in admin.get(addresses(page, "Show them")[1])
    admin.post(retry, retry="parked")
    assert [count(node, parked) for node in region.nodes] == [1, 0]

    region.stop(second)
    said = admin.post(addresses(page, "Try again on all nodes")[0])
    assert f"On {first.name}: Changes" in said
    assert f"The node {second.name} does not answer. Nothing was changed." in said
    assert count(first, parked) == 0


def test_changes_are_filtered_by_the_node_that_wrote_them(region):
    admin = Admin(region.nodes[0])
    for node in region.nodes:
        node.api("POST", "buckets/", {"name": f"of-{node.name}"})

    for node in region.nodes:
        page = admin.get(f"/admin/events/?log=1&node={node.name}")
        assert set(re.findall(r'data-label="Written on"><div>([^<]+)', page)) == {node.name}


def test_job_and_link_of_another_node_are_paused_there(region):
    first, second = region.nodes
    admin = Admin(first)
    with second.entered():
        job = audits.start("asked for", author="olga")

    [pause] = [url for url in addresses(admin.get("/admin/work/"), "Pause") if second.name in url]
    assert f"Paused on {second.name}" in admin.post(pause, work=f"healing-{job.pk}")
    said = admin.post(f"/admin/node/{second.name}/links/pause/", link=f"member:{first.name}")

    assert f"Paused the link from {second.name} to {first.name}." in said
    for paused in (HealingJob.objects.filter(state="paused"), Lane.objects.filter(state="paused")):
        assert [count(node, paused) > 0 for node in region.nodes] == [False, True]


def test_nodes_page_offers_each_node_its_own_steps_at_one_host(region):
    first, second = region.nodes
    admin = Admin(second)

    page = admin.get("/admin/nodes/")

    steps = [f"/admin/node/{node.name}/nodes/{node.name}/leave/" for node in region.nodes]
    assert addresses(page, "Drain") == steps
    assert f"Let {first.name} leave" in admin.get(steps[0])
    assert first.name in admin.get(f"/admin/node/{first.name}/overview/")
    assert not re.search(r'href="https?://', page)


def test_settings_page_names_the_nodes_of_each_value(region):
    page = Admin(region.nodes[0]).get("/admin/settings/")

    assert addresses(page, "<code>RS3GW_DATA_DIR</code>") == ["#RS3GW_DATA_DIR"]
    assert addresses(page, "<code>RS3GW_REGION</code>") == []
    for node in region.nodes:
        assert f'<strong>{node.directory}</strong><div class="quiet">on {node.name}<' in page

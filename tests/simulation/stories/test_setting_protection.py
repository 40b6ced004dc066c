"""People set the protection by command, REST, file and admin, and follow the work."""

import json
from unittest.mock import Mock
from urllib.parse import urlencode

import pytest
from django.contrib.auth.models import User
from django.test import Client

from replication.models import HealingJob, JobState
from replication.repair.healing import healing_jobs
from replication.repair.protection import protection_goal
from rs3gw.bodies import member_room
from rs3gw.bodies.core.node_room import Room
from rs3gw.bodies.core.schemes import Goal
from rs3gw.config import services as config
from rs3gw.config.core.document import BadConfiguration
from rs3gw.people import current_login
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role
from rs3gw.storage.core import erasure_code
from rs3gw.storage.disks import disk_probes
from rs3gw.storage.disks.shared_space import Space
from tests.helpers.command_lines import run
from tests.simulation.regions.body_life.disk_region import LARGE_BYTES, SMALL_BYTES


class LivingApi:
    """The API of the first node. The region lives on between two requests for the progress."""

    url = "the region"

    def __init__(self, region, meanwhile):
        self._region, self._meanwhile = region, meanwhile

    def send(self, method, path, *, query=None, body=None):
        target = f"{path.removeprefix('/api/')}?{urlencode(query or {})}"
        answer = self._region.nodes[0].api(method, target, body)
        if path.endswith("progress") and not answer["is_done"]:
            self._region.wait()
            self._meanwhile()
        return answer


def set_and_wait(region, flags, meanwhile=lambda: None):
    return run(f"protection set {flags} --yes --wait", api=lambda _: LivingApi(region, meanwhile))


@pytest.fixture
def lone(region_with_disks):
    region = region_with_disks(4)
    region.put_some(1)
    region.wait(2)
    with region.nodes[0].entered():
        yield region


def test_wait_covers_the_last_writes_of_all_nodes_and_ends_under_a_writer(region_with_disks):
    region = region_with_disks(2, 2, 2)
    for writer in (lambda: None, lambda: region.put(600_000)):
        large, small = (region.put(n, node=region.nodes[2]) for n in (LARGE_BYTES, SMALL_BYTES))
        status, text = set_and_wait(region, "--disks 2", writer)
        assert not status, text
        assert (region.form(large), region.form(small)) == ({4: 6}, {1: 3})
    assert "set already" in text

    status, text = set_and_wait(region, "--disks 0 --nodes 0 --copies-only")
    assert not status, text
    assert region.form(large) == region.form(small) == {1: 1}


def test_wait_names_the_node_that_is_down(region_with_disks):
    region = region_with_disks(1, 1, 1)
    assert region.nodes[0].api("GET", "protection/preview?nodes=0")["is_lowering"]
    region.put()
    region.stop(region.nodes[2])
    status, text = set_and_wait(region, "--nodes 2")
    assert status == 1
    assert "3 does not answer" in text
    assert region.nodes[0].api("GET", "protection/preview?disks=2")["after"]["nodes"] == 2


def test_wait_names_the_disk_that_is_dead(region_with_disks):
    region = region_with_disks(4)
    region.put()
    assert not set_and_wait(region, "--disks 2")[0]
    region.pull(disk := region.disks[0])
    region.wait(3)
    status, text = set_and_wait(region, "--disks 2")
    assert status == 1
    assert f"{disk.name} does not work" in " ".join(text.split())


def test_wait_names_a_paused_job(lone):
    run("protection set --disks 2 --yes")
    healing_jobs.count_round()
    assert HealingJob.objects.filter(state=JobState.RUNNING).update(state=JobState.PAUSED)
    status, text = set_and_wait(lone, "--disks 2")
    assert status == 1
    assert "paused" in text


def test_dry_run_uses_the_real_sizes_and_nothing_changes_without_yes(lone):
    after = json.loads(run("protection set --disks 2 --dry-run --json")[1])["after"]
    assert after["used_bytes"] == LARGE_BYTES + SMALL_BYTES
    assert after["final_bytes"] == 2 * LARGE_BYTES + 3 * SMALL_BYTES
    assert "Add --yes" in run("protection set --disks 2")[1]
    assert protection_goal.current() is None

    run("protection set --disks 2 --copies-only --yes")
    assert "kept as 3 copies" in run("protection")[1]
    assert "coding on" not in run("protection set --nodes 0 --copies-only")[1]
    assert "turns erasure coding on" in run("protection set --nodes 0")[1]
    assert "add --copies-only" in run("protection set --nodes 0 --yes")[1]
    assert protection_goal.current() == Goal(disks=2, nodes=0)
    assert "The theft of" in run("protection")[1]


def test_what_the_machine_cannot_give_is_refused(lone, monkeypatch):
    def refusal(flags):
        status, text = run(f"protection set {flags} --yes")
        assert status
        return " ".join(text.split())

    assert "Add 2 disks" in refusal("--disks 5")
    assert "Add 1 node" in refusal("--nodes 1")
    assert "8" in refusal("--disks 9")
    assert "--disks N" in refusal("")
    monkeypatch.setattr(member_room, "room_on", lambda _: Room(250, 500))
    assert "Add disks with at least 1.4 MiB" in refusal("--disks 2")
    monkeypatch.setattr(
        erasure_code, "self_test", Mock(side_effect=erasure_code.CodeBroken("Bad."))
    )
    assert "copies only" in refusal("--disks 2")
    monkeypatch.setattr(disk_probes, "space_at", lambda _: Space(1))
    disk_probes.check_all()
    assert "on one file system" in refusal("--disks 1")
    assert protection_goal.current() is None


def test_lowering_needs_an_admin_of_this_site_who_confirms_it(lone, monkeypatch):
    def post(role, path="protection", **body):
        _, token = people.make_token(User.objects.first(), role=role)
        client = Client(headers={"Authorization": f"Token {token}"})
        return client.post(f"/api/{path}", body, "application/json").status_code

    assert post(Role.OPERATOR, disks=2) == 200
    assert post(Role.ADMIN, disks=1) == 409
    assert post(Role.OPERATOR, disks=1, allow_lowering=True) == 403
    file = "protection: {region: {disks: 1}}"
    assert post(Role.OPERATOR, "config/apply/", configuration=file, prune=True) == 403
    with monkeypatch.context() as patch:
        patch.setattr(current_login, "is_shared", lambda: True)
        patch.setattr(current_login, "is_region_protected", lambda: True)
        assert post(Role.ADMIN, disks=1, allow_lowering=True) == 403
    assert protection_goal.current().disks == 2
    assert post(Role.ADMIN, disks=1, allow_lowering=True) == 200
    assert "protection goal" in run("audit list --json")[1]


def test_file_sets_it_and_lowers_it_only_with_prune(lone):
    def apply(fields, **options):
        text = f"protection: {{region: {{{fields}}}}}"
        config.apply(config.plan_file(text, **options), secret_of=str, author="")
        assert not config.plan_file(text).changes

    with pytest.raises(BadConfiguration, match="`region:` is missing above the field disks"):
        config.plan_file("protection: {disks: 2}")
    apply("disks: 2")
    assert config.export()["protection"] == {"region": {"disks": 2}}
    assert not config.plan({"protection": {}}, is_pruning=True).changes
    for fields, why in {
        "disks: 1": "--prune",
        "nodes: 1": "Add 1 node",
        "disks: 9": "0 to 8",
    }.items():
        with pytest.raises(BadConfiguration, match=why):
            apply(fields)
    apply("nodes: 0")
    assert protection_goal.current() == Goal(disks=2, nodes=0)
    apply("disks: 1, nodes: null", is_pruning=True)
    assert protection_goal.current() == Goal(disks=1)


def test_page_draws_the_preview_and_asks_for_the_name_before_lowering(lone, client, settings):
    client.force_login(User.objects.first())
    path = "/admin/protection/change/?disks="
    assert client.get(f"{path}2").text.count("<b>Parity</b>") == 2
    assert "Add 1 disk" in client.get(f"{path}4").text
    assert (
        "Wanted: protection against two failed disks" in client.post(f"{path}2", follow=True).text
    )
    assert "Nothing was changed" in client.post(f"{path}1", {"name": "other"}).text
    assert protection_goal.current().disks == 2
    client.post(f"{path}1", {"name": settings.RS3GW_REGION})
    assert protection_goal.current().disks == 1

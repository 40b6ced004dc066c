"""The two sites of the guide, from the release before this one to the loss of both.

Each step begins where the last one ended, and checks by S3 what every node shows.
"""

import re
from contextlib import ExitStack
from dataclasses import dataclass

import pytest
from botocore.exceptions import ClientError

from rs3gw.common.releases import Level
from tests.helpers.nodes import shop
from tests.helpers.nodes.balancer import Balancer
from tests.helpers.nodes.cluster import MANAGE, WITH_BALANCER, wait_until
from tests.helpers.nodes.machines import Machine, commands_in, token_in, wait_for_level
from tests.helpers.nodes.mirrored_machines import (
    SECONDS,
    contents,
    invite,
    set_up,
    wait_until_copied,
    wait_until_equal,
    write_objects,
)
from tests.helpers.nodes.objects import (
    body_of,
    different_keys,
    list_all,
    put_many,
    read,
    wait_for_bodies,
)
from tests.helpers.nodes.released_code import FORMAT_8, code_of
from tests.helpers.nodes.writers import Writers

EAST, WEST = "us-east-1", "eu-west-1"
SETTINGS = WITH_BALANCER | {"RS3GW_RECOVERY_INTERVAL": "0.2s"}


@pytest.mark.timeout(1800)
def test_two_sites_keep_their_objects_through_an_upgrade_and_the_loss_of_each(tmp_path):
    backups = tmp_path / "backups"
    with ExitStack() as cleanup:
        sites = start_sites(code_of(FORMAT_8, tmp_path / "code"), cleanup)
        backup_key = schedule_backups(sites, backups)
        upgrade_node_by_node_under_load(sites)
        backed_up = back_up(sites)
        lose_main_site_and_fail_over(sites)
        rebuild_main_site_under_load_and_fail_back(sites)
        lose_and_rebuild_standby(sites)
        lose_both_sites_and_restore(sites, backups, backup_key, backed_up)


@dataclass
class Sites:
    east: list[Machine]
    west: Machine
    cleanup: ExitStack
    key: tuple[str, ...] = ()

    @property
    def machines(self):
        return [*self.east, self.west]

    def s3(self, machine):
        return machine.s3(self.key)

    def add_east_nodes(self, *numbers):
        for number in numbers:
            self.east.append(self.east[0].start_another_node(number))
            self.cleanup.callback(self.east[-1].remove)
        for machine in self.east:
            machine.wait_until_ready()

    def wait_until_equal_and_healthy(self):
        for machine in self.machines:
            wait_for_level(machine, "ok", SECONDS)
        wait_until_equal(self.machines, self.key)

    def assert_refuses_writes(self, machine, *, main):
        with pytest.raises(ClientError, match=main):
            self.s3(machine).put_object(Bucket="plain", Key="refused")


def start_sites(manage, cleanup):
    """Three nodes that keep two copies in quorum mode, and a standby of one node."""
    ports = {}
    east, west = (Machine(name, ports, manage=manage) for name in ("east-1", "west-1"))
    for machine, flags in ((east, "--write-mode quorum"), (west, "")):
        cleanup.callback(machine.remove)
        machine.add_settings(SETTINGS)
        machine.start_region(flags)
    for machine in (east, west):
        machine.wait_until_ready()
    sites = Sites([east], west, cleanup)
    sites.add_east_nodes(2, 3)
    sites.key = set_up(east, west)
    return sites


def schedule_backups(sites, folder):
    """Take the first backup, which later ones build on, and return their key."""
    printed = sites.east[0].shell(f"rs3gw backup schedule {folder} 2>&1")
    return re.search(r"\b[0-9a-f]{64}\b", printed)[0]


def upgrade_node_by_node_under_load(sites):
    first, *others = sites.east
    here, there = sites.s3(first), sites.s3(sites.west)
    stored = contents(here)
    here.create_bucket(Bucket=shop.BUCKET)
    upload = shop.Upload(here)
    upload.send()

    balancer = Balancer([machine.node for machine in sites.east])
    # It works slowly, because a starting node needs the processor.
    application = shop.Application(shop.client(balancer.url, *sites.key), "load", pause_seconds=2)
    with balancer, application:
        # In this order, each release sends to the other one's standby.
        for machine in (first, sites.west, *others):
            machine.install(MANAGE)
            machine.shell("until rs3gw check --upgrade; do sleep 1; done")
            machine.restart()
            for writer in (first, others[-1]):
                key = f"after-{machine.name}/by-{writer.name}"
                bodies = {f"{key}/{size}": body_of(key, size) for size in (2_000, 300_000)}
                put_many(sites.s3(writer), shop.BUCKET, bodies)
                wait_for_bodies(there, shop.BUCKET, bodies, SECONDS, WEST)
            application.work_more(3)
    upload.send()
    upload.complete()

    assert application.failures == []
    assert sum(served > 0 for served in balancer.served.values()) > 1, "all stayed at one node"
    sites.wait_until_equal_and_healthy()
    assert stored.items() <= contents(there).items()
    assert read(there, shop.BUCKET, "upload") == upload.body
    assert different_keys(there, shop.BUCKET, application.bodies) == []
    assert not application.deleted & set(list_all(there, shop.BUCKET))
    nodes = first.api("GET", "/api/cluster/nodes")["nodes"]
    assert [node["level"] for node in nodes] == [max(Level)] * 3


def back_up(sites):
    """Return what the backup must bring back."""
    first = sites.east[0]
    write_objects(sites.s3(first), "upgraded")
    first.shell("rs3gw backup now")
    backups = first.api("GET", "/api/backups")
    assert {one["health"] for one in backups["kept"]} == {"whole"} and len(backups["kept"]) > 1
    assert backups["nodes"][0]["last_sent_bytes"] < backups["nodes"][0]["last_size_bytes"]
    return contents(sites.s3(first))


def lose_main_site_and_fail_over(sites):
    (_, fail_over), _ = commands_in("fail-over.md")
    west = sites.west
    wait_until_equal([sites.east[0], west], sites.key)
    before = contents(sites.s3(west))
    for machine in sites.east:
        machine.erase()
    sites.assert_refuses_writes(west, main=EAST)

    west.shell(f"{fail_over.strip()} --yes")

    assert contents(sites.s3(west)) == before
    write_objects(sites.s3(west), "failed-over")


def rebuild_main_site_under_load_and_fail_back(sites):
    (_, make_token), (_, start), (_, fail_back) = commands_in("disasters.md", "A site is lost")
    east, west = sites.east[0], sites.west
    before = contents(sites.s3(west))
    sites.east = [east]

    with Writers([sites.s3(west), sites.s3(east)], "load") as load:
        east.start(start.replace("TOKEN", token_in(west.shell(make_token))))
        east.wait_until_ready()
        sites.add_east_nodes(2)
        wait_until_copied(west, east, sites.key)
        east.shell(f"{fail_back.strip()} --yes")
        load.write_more(5)

    sites.assert_refuses_writes(west, main=EAST)
    s3 = sites.s3(sites.east[-1])
    assert before.items() <= contents(s3).items()
    assert different_keys(s3, "load", load.acknowledged) == []
    s3.delete_object(Bucket="plain", Key="upgraded")
    sites.wait_until_equal_and_healthy()
    assert read(sites.s3(west), "plain", "upgraded") is None


def lose_and_rebuild_standby(sites):
    east, west = sites.east[0], sites.west
    west.kill()
    write_objects(sites.s3(east), "without-standby")
    before = contents(sites.s3(east))

    west.rebuild()
    invite(east, west)
    wait_until_copied(east, west, sites.key)
    west.shell(f"rs3gw failover promote {WEST} --yes")

    assert contents(sites.s3(west)) == before
    sites.wait_until_equal_and_healthy()


def lose_both_sites_and_restore(sites, folder, backup_key, backed_up):
    (_, restore), (_, confirm) = commands_in("backups.md", "Bring a lost region back")
    for machine in sites.machines:
        machine.kill()
    new = Machine("east-1", first=sites.east[0])
    sites.cleanup.callback(new.remove)
    (new.folder / "backup.key").write_text(backup_key)

    new.start(restore.replace("/var/backups/rs3gw", str(folder)))
    new.wait_until_ready()
    new.shell(f"{confirm.strip()} --yes")

    s3 = sites.s3(new)
    assert contents(s3) == backed_up
    wait_until(lambda: s3.put_object(Bucket="plain", Key="restored"), SECONDS, "it takes writes")

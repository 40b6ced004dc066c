"""A member's slow or hanging disk delays only the repair of its own files."""

import threading

import pytest

from replication.models import HealingItem
from replication.repair.healing import disk_workers, healing_jobs
from rs3gw.bodies.core.node_room import Room
from rs3gw.bodies.sources import member_disks
from rs3gw.storage.disks import blobs, body_locations
from tests.helpers.servers import wait_until
from tests.integration.healing_rounds import skip_backoff
from tests.integration.replication import span_stand_in
from tests.integration.replication.repair.healing.region import lose
from tests.integration.storage.disks.disk_helpers import wait_for_workers

SIZE_BYTES = 50_000


def lose_all(names):
    for name in names:
        lose(name)
        body_locations.confirm(name)
    healing_jobs.count_round()


def are_here(names):
    return all(blobs.file_path(name).exists() for name in names)


def work_until(is_done, what):
    def has_ended():
        disk_workers.start_due()
        return is_done()

    wait_until(has_ended, seconds=30, what=what)


class TwoDisks:
    """A member has three bodies on a disk that is `healthy`, and three on one that is `hanging`."""

    def __init__(self, member, put):
        member.take(*(put(str(number), SIZE_BYTES)[:2] for number in range(6)))
        self.healthy, self.hanging = list(member.bodies)[::2], list(member.bodies)[1::2]
        member.disks = dict.fromkeys(self.healthy, "a") | dict.fromkeys(self.hanging, "b")
        self.hangs, self.answers = threading.Event(), threading.Event()

    def serve(self, spans, bodies, serve=span_stand_in.serve):
        if any(span.sha256 in self.hanging for span in spans):
            self.hangs.set()
            self.answers.wait(60)
        return serve(spans, bodies)


@pytest.fixture
def disks(transactional_db, region, put, monkeypatch):
    made = TwoDisks(*region.add("node-2"), put)
    region.settle()
    monkeypatch.setattr(span_stand_in, "serve", made.serve)
    yield made
    made.answers.set()
    wait_for_workers()


def test_other_disks_are_read_while_one_hangs(disks):
    lose_all([*disks.hanging, *disks.healthy[1:]])
    work_until(lambda: disks.hangs.is_set() and are_here(disks.healthy), "the files lost with them")
    lose_all(disks.healthy[:1])
    work_until(lambda: are_here(disks.healthy), "a file lost later")
    assert not are_here(disks.hanging)

    disks.answers.set()
    work_until(lambda: are_here(disks.hanging), "the files of the disk that hung")


def test_two_disks_do_not_both_get_the_last_room(disks, rooms):
    rooms["node-1"] = Room(4 * SIZE_BYTES, 0)
    lose_all(disks.hanging)
    work_until(disks.hangs.is_set, "a read")
    lose_all(disks.healthy)
    waiting = HealingItem.objects.filter(sha256__in=disks.healthy)
    work_until(lambda: waiting.count() < 3, "a fetch")
    assert [item.last_error for item in waiting.all()] == ["", ""]

    disks.answers.set()
    wait_for_workers()
    skip_backoff()
    work_until(lambda: are_here(disks.healthy), "the others")


@pytest.mark.parametrize("slow_disks", [[], ["a"]])
def test_members_share_a_repair_unless_a_disk_is_slow(region, put, settings, slow_disks):
    settings.RS3GW_REPLICATION_FACTOR = 3
    one, two = region.add("node-2", "node-3")
    one.bodies = two.bodies = dict(put(str(number))[:2] for number in range(12))
    one.disks, one.slow_disks = dict.fromkeys(one.bodies, "a"), slow_disks
    region.settle()
    lose_all(one.bodies)
    region.settle()
    assert are_here(one.bodies)
    assert (bool(one.asked), bool(two.asked)) == (not slow_disks, True)


def test_node_names_the_disks_of_its_files(put):
    name = put("a")[0]
    answer = member_disks.handle_locate_request.function(None, [name, "0" * 64, "no hash"])
    assert (answer["disks"], answer["slow"]) == ({name: "data"}, [])

"""Equal bodies share their files, so their writes and deletes meet on the disks.

The nodes share one thread here. So one piece of work runs whole between two steps of another.
"""

import contextvars
import os
import threading
from itertools import count, product
from types import SimpleNamespace

import pytest
from django.conf import settings
from django.db import connection

from replication.models import ItemKind
from replication.repair.healing import disk_workers
from rs3gw.common import clock
from rs3gw.storage import commit
from rs3gw.storage.disks import body_locations, parallel_disks
from tests.simulation.regions.body_life.client_writes import (
    SIZES,
    Write,
    each_layout,
    wait_until_final,
)
from tests.simulation.regions.body_life.coded_regions import pass_grace_periods


def interleave(outer, inner, step):
    """Run `inner` before that commit or write of `outer`; return False if it has fewer steps."""
    steps, thread, has_met = count(), threading.current_thread(), []

    def with_step(call):
        def stepped(*arguments, **named):
            is_step = threading.current_thread() is thread and not connection.in_atomic_block
            if is_step and next(steps) == step:
                has_met.append(True)
                contextvars.Context().run(inner)
            return call(*arguments, **named)

        return stepped

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(commit, "run", with_step(commit.run))
        patch.setattr(parallel_disks, "run", with_step(parallel_disks.run))
        outer()
    return bool(has_met)


@each_layout
def test_equal_body_arrives_at_each_step_of_a_write(region):
    writes = []
    for kind, node in product(SIZES, region.up[:2]):
        for step in count():
            first = Write(region, kind)
            second = Write(region, kind, node=node, like=first)
            if not interleave(first.send, second.send, step):
                break
            assert first.is_final(), (step, first, second)
            writes += first.publish(), second.publish()
        assert step >= 3
    region.wait(3)
    wait_until_final(region, writes)
    assert not region.temporary_files()
    with region.without(region.disks[0], region.disks[-1]):
        assert [write for write in writes if not write.is_readable()] == []


@each_layout
def test_stored_body_arrives_again_at_each_node_and_stays_as_it_is(region):
    for kind in SIZES:
        first = Write(region, kind).send().publish()
        before = first.places()
        for node in region.up:
            Write(region, kind, node=node, like=first).send().publish()
            assert first.places() == before
    region.require_readable()


@pytest.fixture
def slow_trash(monkeypatch):
    """Gives files in the trash the simulated time of their last change, so that they wait there."""
    stat, changed_at = os.stat, {}

    def simulated_stat(path, **named):
        status = stat(path, **named)
        if "/trash/" not in str(path):
            return status
        fields = {name: getattr(status, name) for name in dir(status) if name.startswith("st_")}
        fields["st_ctime"] = changed_at.setdefault((str(path), status.st_ctime_ns), clock.now())
        return SimpleNamespace(**fields)

    monkeypatch.setattr(os, "stat", simulated_stat)


def is_trashed(write):
    return any(any(disk.glob(f"*/trash/{write.sha256}*")) for disk in write.region.disks)


def like_a_deleted_one(region, kind):
    """Return a write like one whose object is gone, and whose files wait to be deleted."""
    former = Write(region, kind).send().publish()
    region.wait()
    former.delete()
    region.wait(2)
    return Write(region, kind, like=former)


@each_layout
def test_body_arrives_again_at_each_stage_of_its_deletion(region, slow_trash):
    stages = [[Write(region, kind).send().publish() for kind in SIZES] for _ in range(3)]
    region.wait()
    for former in (write for stage in stages for write in stage):
        former.delete()
    region.wait(2)
    writes, found = [], set()
    for number, stage in enumerate(stages):
        for former in stage:
            found.add(
                "stored" if former.files() else "in the trash" if is_trashed(former) else "gone"
            )
            again = Write(region, former.kind, node=region.up[-1], like=former).send()
            assert again.is_final(), (number, again)
            writes.append(again.publish())
        clock.sleep(settings.RS3GW_BLOB_GRACE_SECONDS)
        region.wait(2)
    assert found == {"stored", "in the trash", "gone"}
    pass_grace_periods(region)
    assert [write for write in writes if not write.is_final()] == []
    region.require_readable()


@each_layout
@pytest.mark.parametrize("is_in_trash", [False, True], ids=["stored", "in the trash"])
def test_deletion_goes_on_at_each_step_of_a_write_of_the_same_bytes(
    region, slow_trash, is_in_trash
):
    writes = []
    for step in count():
        again = like_a_deleted_one(region, "small")
        if is_in_trash:
            clock.sleep(settings.RS3GW_BLOB_GRACE_SECONDS)
            region.wait_for(lambda again=again: is_trashed(again))
        clock.sleep(settings.RS3GW_BLOB_GRACE_SECONDS)
        if not interleave(again.send, lambda: run_deletes(region), step):
            break
        assert again.survives() == 2, (step, again)
        writes.append(again.publish())
    assert step >= 3
    pass_grace_periods(region)
    assert [write for write in writes if not write.is_final()] == []
    region.require_readable()


def run_deletes(region):
    for node in region.up:
        # It gives new files the simulated time.
        node.files("pieces")
        with node.entered():
            for disk_id in sorted(body_locations.working_ids()):
                disk_workers.work_on(disk_id, ItemKind.DELETE)

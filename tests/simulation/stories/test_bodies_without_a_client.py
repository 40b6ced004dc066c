"""The bodies of a mirror and of a restore get their final form while they arrive."""

import io
import shutil
from pathlib import Path

import pytest

from rs3gw.backup import scheduling, services
from rs3gw.backup.region import object_restore, trial_restore
from rs3gw.backup.scheduled_run import Run
from rs3gw.bodies import member_room
from rs3gw.bodies.core.node_room import Room
from tests.simulation.regions.body_life.client_writes import (
    LONE_NODE,
    THREE_NODES,
    each_layout,
    one_of_each,
)
from tests.simulation.regions.body_life.coded_regions import pass_grace_periods, replace_by_one_node
from tests.simulation.regions.body_life.file_watch import watched_files
from tests.simulation.regions.sites import BACKUP_KEY, EU


def require_written_once(touches, writes):
    """No other files were stored than those that are now the final pieces."""
    assert [write for write in writes if not write.is_final()] == []
    pieces = {str(path) for write in writes for path in write.files()}
    assert {path for action, path in touches if action == "name"} == pieces
    written = {path for action, path in touches if action == "write"}
    # A body that comes in several requests is first gathered, so that its transfer can go on.
    gathered = {path for path in written if "/incoming/pieces-" in path}
    assert len(written - gathered) == len(pieces)
    assert not any(Path(path).exists() for path in gathered)


def mirror_to(standby, region):
    """Return writes from before and after the mirror began, and the touches at the standby."""
    standby.wait(3)
    token = region.up[0].api("POST", "mirrors/invite")["token"]

    def wait_until_mirrored():
        for _ in range(30):
            region.wait()
            standby.wait()
            if all(standby.s3("HEAD", key).status == 200 for key in region.objects):
                break
        standby.wait(3)

    writes = [write.send().publish() for write in one_of_each(region)]
    with watched_files() as touches:
        standby.up[0].api("POST", "mirrors/join", {"token": token})
        wait_until_mirrored()
        writes += [write.send().publish() for write in one_of_each(region)]
        wait_until_mirrored()
    for write in writes:
        write.region = standby
    standby.objects = region.objects
    return writes, [touch for touch in touches if f"/{EU}/" in touch.path]


@pytest.mark.parametrize("disks", [LONE_NODE, THREE_NODES], ids=["1 node", "3 nodes"])
def test_mirror_stores_older_and_new_bodies_as_pieces(region, disks):
    standby = region.empty_neighbour(*disks)
    standby.protect(disks=2)
    writes, touches = mirror_to(standby, region)
    region.stop(region.up[0])
    require_written_once(touches, writes)
    with standby.without(*standby.disks[:2]):
        standby.require_readable()


def test_mirror_stores_copies_only_on_their_holders(region):
    standby = region.empty_neighbour(1, 1, 1, 1)
    standby.protect(disks=1, nodes=1, copies_only=True)
    writes, touches = mirror_to(standby, region)
    region.stop(region.up[0])
    assert {len(write.files()) for write in writes} == {2}
    named = {path for action, path in touches if action == "name"}
    assert named == {str(path) for write in writes for path in write.files()}
    standby.require_readable()


def test_mirror_has_all_copies_before_a_worker_of_the_standby_runs(region):
    standby = region.empty_neighbour(1, 1)
    standby.protect(disks=1, nodes=1, copies_only=True)
    mirror_to(standby, region)
    writes = [write.send().publish() for write in one_of_each(region)]
    region.wait(3)
    assert [len(standby.files_with(write.sha256)) for write in writes] == [2, 2, 2]


@pytest.mark.parametrize("has_room", [True, False])
def test_backup_file_is_restored_as_pieces_if_all_of_them_fit(region, has_room, monkeypatch):
    writes = [write.send().publish() for write in one_of_each(region)]
    with region.up[0].entered():
        services.create(backup := io.BytesIO(), BACKUP_KEY, has_bodies=True, has_index=True)
    node = replace_by_one_node(region)
    for disk in node.disks:
        shutil.rmtree(disk)
    with watched_files() as touches, monkeypatch.context() as patch:
        if not has_room:
            patch.setattr(member_room, "room_on", lambda _: Room(2**20, 2**30))
        node.restore(backup.getvalue())
        node.start()
    if has_room:
        region.wait(3)
        require_written_once(touches, writes)
        with region.without(*region.disks[:2]):
            region.require_readable()
    else:
        assert {len(write.files()) for write in writes} == {1}
        region.require_readable()


@each_layout
def test_restore_stores_the_bodies_of_deleted_objects_as_pieces(region, tmp_path, monkeypatch):
    monkeypatch.setattr(Run, "start", Run.run)
    monkeypatch.setattr(trial_restore, "run", lambda *_: False)
    writes, node = [write.send().publish() for write in one_of_each(region)], region.up[0]
    region.wait(2)
    with node.entered():
        plan = {"destination": str(tmp_path / "backups"), "key": "k" * 40}
        scheduling.save("default", plan, author="")
    region.wait(4)
    for write in writes:
        write.delete()
    pass_grace_periods(region)
    assert [write for write in writes if write.files()] == []
    with watched_files() as touches:
        with node.entered():
            object_restore.start("docs", path="", backup="", overwrite=False, author="")
        region.wait_for(lambda: all(write.exists() for write in writes))
        region.wait(3)
    require_written_once(touches, writes)
    with region.without(*region.disks[:2]):
        assert [write for write in writes if not write.is_readable()] == []

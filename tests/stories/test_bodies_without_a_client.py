"""The bodies of a mirror and of a restore are stored as pieces while they arrive."""

from pathlib import Path

import pytest

from rs3gw.backup import scheduling
from rs3gw.backup.region import object_restore, trial_restore
from rs3gw.backup.scheduled_run import Run
from tests.simulation.regions.body_life.client_writes import (
    LONE_NODE,
    THREE_NODES,
    each_layout,
    one_of_each,
)
from tests.simulation.regions.body_life.coded_regions import pass_grace_periods
from tests.simulation.regions.body_life.file_watch import watched_files
from tests.simulation.regions.sites import EU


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


@pytest.mark.parametrize("disks", [LONE_NODE, THREE_NODES], ids=["1 node", "3 nodes"])
def test_mirror_stores_older_and_new_bodies_as_pieces(region, disks):
    standby = region.empty_neighbour(*disks)
    standby.protect(disks=2)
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
    require_written_once([touch for touch in touches if f"/{EU}/" in touch.path], writes)
    region.stop(region.up[0])
    standby.objects = region.objects
    with standby.without(*standby.disks[:2]):
        standby.require_readable()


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

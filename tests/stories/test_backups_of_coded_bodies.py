"""Backups hold whole bodies, and a restore makes use of the pieces that the disks still have."""

import io
import shutil

import pytest
from django.core.management import call_command

from rs3gw.backup import body_inventory, scheduling, services
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.destinations import FolderDestination
from rs3gw.backup.region import finding, first_node, trial_restore
from rs3gw.backup.scheduled_run import Run
from rs3gw.backup_status.core.backup_plans import Plan
from tests.simulation.regions.body_life import coded_regions
from tests.simulation.regions.body_life.coded_regions import LARGE, SMALL, coded
from tests.simulation.regions.body_life.storage_nodes import hash_of
from tests.simulation.regions.sites import BACKUP_KEY


def back_up(node, *, has_bodies=True):
    with node.entered():
        file = io.BytesIO()
        summary = services.create(file, BACKUP_KEY, has_bodies=has_bodies, has_index=True)
    return file.getvalue(), summary.totals


def restore(node, backup):
    node.restore(backup)
    node.start()
    with node.entered():
        assert not list(body_inventory.entries_without_files())


def test_full_backup_without_two_disks_restores_on_empty_ones(region_with_disks):
    region = coded(region_with_disks(4))
    region.pull(*(path.parents[3] for path in region.files(SMALL)[:2]))
    region.wait()
    backup, totals = back_up(region.up[0])
    assert (totals.bodies, totals.damaged) == (2, 0)
    for disk in region.disks:
        shutil.rmtree(disk)
    restore(coded_regions.replace_by_one_node(region), backup)
    region.require_readable()


@pytest.mark.parametrize("has_bodies", [True, False])
def test_restore_keeps_surviving_pieces_and_exports_later_ones(
    region_with_disks, tmp_path, has_bodies
):
    region = coded(region_with_disks(4))
    backup, _ = back_up(region.up[0], has_bodies=has_bodies)
    region.wait()
    key = region.put()
    coded_regions.wait_until_coded(region)
    later = region.objects.pop(key)
    restore(node := coded_regions.replace_by_one_node(region), backup)
    assert region.form(LARGE) == {2: 4}
    region.require_readable()
    with node.entered():
        call_command("unknown", export=tmp_path / "found", stdout=io.StringIO())
    assert [hash_of(one.read_bytes()) for one in (tmp_path / "found").iterdir()] == [hash_of(later)]


def test_two_members_back_up_a_coded_body_and_all_report_a_lost_one(region_with_disks):
    region = coded(region_with_disks(2, 2, 2))
    totals = [back_up(node)[1] for node in region.up]
    assert sorted((one.bodies, one.damaged) for one in totals) == [(1, 0), (2, 0), (2, 0)]
    for path in region.files(LARGE)[:3]:
        path.unlink()
    assert [back_up(node)[1].damaged for node in region.up] == [1, 1, 1]


def test_region_comes_back_on_one_disk_and_is_coded_when_it_has_grown(
    region_with_disks, tmp_path, monkeypatch
):
    monkeypatch.setattr(Run, "start", Run.run)
    monkeypatch.setattr(trial_restore, "run", lambda *_: False)
    region, folder, key = coded(region_with_disks(2, 2, 2)), str(tmp_path / "backups"), "k" * 40
    with region.up[0].entered():
        scheduling.save("default", {"destination": folder, "key": key}, author="")
    region.wait(4)
    node = coded_regions.replace_by_one_node(region, keeps_disks=False)
    place = finding.Location(
        Plan(destination=folder), FolderDestination(folder), BackupKey(key, is_passphrase=False)
    )
    with node.entered():
        first_node.restore(place, finding.newest(place), is_replacing=False, allows_damage=False)
    node.start()
    region.require_readable()
    node.api("POST", "confirmation", {"force": True})
    region.put()
    region.wait_for(lambda: len(node.sound_bodies()) == len(region.objects))
    region.join(2)
    region.join(2)
    coded_regions.wait_until_coded(region)
    region.require_readable()

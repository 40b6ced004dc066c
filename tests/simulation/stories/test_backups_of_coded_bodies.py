"""Backups hold whole bodies, and a restore makes use of the pieces that the disks still have."""

import io
import shutil
from contextlib import ExitStack

import pytest
from django.core.management import call_command

from rs3gw.backup import body_inventory, coded_bodies, confirming, scheduling, services
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.destinations import FolderDestination
from rs3gw.backup.on_disks.disk_recovery import Recovery
from rs3gw.backup.region import finding, first_node, trial_restore
from rs3gw.backup.scheduled_run import Run
from rs3gw.backup_status import index_copies
from rs3gw.backup_status.core.backup_plans import Plan
from rs3gw.conditions.findings.warning_findings import risk_findings
from rs3gw.storage.core import body_name_set
from rs3gw.storage.disks import backup_holds, collector_lock, unused_bodies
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


def test_backup_from_before_the_goal_brings_whole_bodies_and_a_warning(region_with_disks):
    def is_warned():
        with node.entered():
            return "nothing repairs" in str(risk_findings([], []))

    region = region_with_disks(4)
    region.put()
    backup, _ = back_up(region.up[0])
    region.protect(disks=2)
    coded_regions.wait_until_coded(region)
    restore(node := coded_regions.replace_by_one_node(region), backup)
    assert region.form(LARGE) == {1: 1, 2: 4}
    node.api("POST", "confirmation", {"force": True})
    region.wait_for(is_warned)
    region.wait(3)
    assert region.form(LARGE)[1] == 1
    region.protect(disks=2)
    region.wait_for(lambda: not is_warned())


def test_older_backup_warns_and_leaves_the_newer_index_until_it_is_confirmed(region_with_disks):
    region = coded(region_with_disks(4))
    backup, _ = back_up(region.up[0])
    region.put()
    region.wait(8)
    restore(node := coded_regions.replace_by_one_node(region), backup)
    coded_regions.pass_grace_periods(region)
    with node.entered():
        assert "restore --from-disks" in confirming.status().summary[0]
        key = BackupKey(index_copies.key(), is_passphrase=False)
    with (node := coded_regions.replace_by_one_node(region)).entered():
        Recovery(list(map(str, node.disks)), key).restore(is_replacing=False, allows_damage=False)
        assert "newer index" not in str(confirming.status().summary)
    node.start()
    region.require_readable()


@pytest.mark.parametrize("is_running", [True, False])
def test_members_keep_the_pieces_that_a_backup_needs(region_with_disks, monkeypatch, is_running):
    region = coded(region_with_disks(2, 2, 2))
    node, data = region.up[0], region.objects[LARGE]
    # No schedule owns the hold.
    monkeypatch.setattr(backup_holds, "release_except", lambda _: None)
    with ExitStack() as backup:
        with node.entered():
            if is_running:
                backup.enter_context(collector_lock.pause_collection())
            else:
                backup_holds.hold("nightly", body_name_set.pack([hash_of(data)]))
        assert region.s3("DELETE", LARGE).status == 204
        coded_regions.pass_grace_periods(region)
        assert region.form(LARGE) == {4: 6}
        with node.entered():
            assert hash_of(b"".join(coded_bodies.read(hash_of(data), len(data)))) == hash_of(data)
    monkeypatch.setattr(unused_bodies, "is_nearly_full", lambda _: not is_running)
    coded_regions.pass_grace_periods(region)
    assert not region.files(LARGE)

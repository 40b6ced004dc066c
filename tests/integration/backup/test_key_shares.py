"""The drives that must survive give the node's secret key, and a single one does not."""

import errno
import shutil
from itertools import combinations, count

import pytest
from django.core.management import CommandError, call_command

from replication.repair.protection import protection_goal, region_answers
from rs3gw.backup import tasks
from rs3gw.backup.on_disks import key_sharing
from rs3gw.backup_status import index_copies
from rs3gw.backup_status.core.key_threshold import threshold
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common import identity, process_state
from rs3gw.common.crypto import key_shares
from rs3gw.common.environment import generated_key, share_files
from rs3gw.common.errors import SettingError
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.disks import disk_changes, disk_list, disk_probes
from tests.integration.backup.index_disks import back_up, conditions, recover
from tests.integration.backup.schedules import SMALL, put_some
from tests.integration.storage.disks.disk_helpers import read_all


def keys_on(*disks):
    return key_sharing.keys_on(list(map(str, disks)))


def takes(number, disks, key):
    """Return whether any `number` of these disks give the key, and no fewer do."""
    are_enough = all(key in keys_on(*some) for some in combinations(disks, number))
    return are_enough and not any(keys_on(*some) for some in combinations(disks, number - 1))


def shares(*disks):
    return {file: file.read_bytes() for disk in disks for file in disk.glob("key-share-*")}


def unplug(disk):
    away = disk.rename(disk.with_suffix(".away"))
    disk_probes.check_all()
    return away


@pytest.fixture
def drives_alone(disks, settings):
    """The first disk is the data directory, and each has the whole key, as 0.6.0 leaves them."""
    for name in (identity.FILE_NAME, disk_list.FILE_NAME):
        shutil.copy(settings.RS3GW_DATA_DIR / name, disks[0])
    usual = settings.RS3GW_DATA_DIR
    settings.RS3GW_DATA_DIR, settings.RS3GW_HAS_OWN_KEY = disks[0], True
    for disk in disks:
        generated_key.store(disk, settings.SECRET_KEY)
    yield disks
    settings.RS3GW_DATA_DIR = usual


@pytest.mark.parametrize("drives", range(1, 17))
def test_survivors_are_always_enough_and_one_drive_only_if_it_must_be(drives):
    for may_fail in range(drives):
        needed = threshold(drives=drives, working=drives, may_fail=may_fail)
        assert 1 <= needed <= drives - may_fail
        assert needed > 1 or drives - max(1, may_fail) <= 1


def test_two_disks_recover_the_node_without_a_key(disks, settings):
    objects = put_some(small=SMALL)
    back_up()
    assert takes(2, disks, settings.SECRET_KEY)
    with pytest.raises(CommandError, match="too few shares"):
        call_command("backup", "restore", str(back_up()[0]), "--from-disks", "--replace")
    call_command("backup", "restore", f"{disks[0]},{disks[3]}", "--from-disks", "--replace")
    assert read_all(objects) == objects


def test_saved_key_from_before_a_new_secret_key_does_not_stop_a_recovery(disks, settings):
    put_some(small=SMALL), back_up()
    former = settings.SECRET_KEY
    settings.SECRET_KEY_FALLBACKS, settings.SECRET_KEY = [former], "n" * 64
    back_up()
    assert takes(2, disks, "n" * 64) and former in keys_on(*disks)
    settings.SECRET_KEY_FALLBACKS = []
    back_up()
    assert keys_on(*disks) == ["n" * 64]
    assert "recovered" in recover(disks)


def test_shares_follow_the_protection_and_the_setting(disks, settings):
    for may_fail, needed in ((1, 2), (3, 1), (2, 2)):
        protection_goal.store(Goal(disks=may_fail)), back_up()
        assert takes(needed, disks, settings.SECRET_KEY) and len(shares(*disks)) == 4
    settings.RS3GW_KEY_ON_DISKS = False
    back_up()
    assert not shares(*disks) and index_copies.status().is_current
    assert "recovered" in recover(disks)


def test_shares_end_with_the_backups(disks):
    back_up(), protection_goal.store(Goal(disks=0)), tasks.back_up_index(), tasks.back_up_index()
    assert not shares(*disks)


def test_disk_that_is_away_keeps_its_share_until_it_is_replaced(disks, settings, tmp_path):
    back_up()
    old, discarded = disk_changes.named(str(disks[3])), unplug(disks[3])
    back_up()
    assert takes(2, [*disks[:3], discarded], settings.SECRET_KEY)

    disks[3].mkdir(), disk_changes.replace_disk(old), back_up()
    assert takes(2, disks, settings.SECRET_KEY)
    assert not any(keys_on(discarded, disk) for disk in disks)


def test_added_disk_gets_a_share_and_a_drained_one_loses_it(disks, settings, tmp_path):
    back_up()
    (added := tmp_path / "e").mkdir(), disk_changes.add(str(added))
    assert not index_copies.status().is_current
    back_up()
    assert takes(3, [*disks, added], settings.SECRET_KEY)
    disk_list.update_disk(disk_changes.named(str(disks[0])).id, use=DiskUse.DRAINED), back_up()
    assert takes(2, [*disks[1:], added], settings.SECRET_KEY) and not shares(disks[0])


def test_last_two_disks_are_each_enough_until_the_others_return(disks, settings):
    back_up()
    away = [unplug(disk) for disk in disks[2:]]
    back_up()
    assert takes(1, disks[:2], settings.SECRET_KEY)
    for folder, disk in zip(away, disks[2:], strict=True):
        folder.rename(disk)
    disk_probes.check_all(), back_up()
    assert takes(2, disks, settings.SECRET_KEY) and len(shares(*disks)) == 4


def test_drive_of_another_node_is_outvoted_and_keeps_its_share(disks, settings):
    [foreign] = key_shares.split(["other"], count=1, threshold=1, serial=9, key_id="x", disks=["y"])
    share_files.write(disks[0], foreign), back_up()
    assert keys_on(*disks) == [settings.SECRET_KEY] and keys_on(disks[0]) == ["other"]


def test_damaged_share_is_passed_over_and_renewed(disks, settings):
    back_up()
    [(file, text)] = shares(disks[0]).items()
    file.write_bytes(text.replace(b'"index": ', b'"index": 1'))
    assert keys_on(*disks[:3]) == [settings.SECRET_KEY]
    process_state.reset(), back_up()
    assert takes(2, disks, settings.SECRET_KEY) and len(shares(*disks)) == 4


def test_disk_that_takes_no_share_is_reported_and_tried_again(disks, settings, monkeypatch):
    write = share_files.write

    def write_elsewhere(folder, share):
        if folder == disks[1]:
            raise OSError(errno.EIO, "broken")
        write(folder, share)

    monkeypatch.setattr(key_sharing, "RETRY_SECONDS", 0)
    with monkeypatch.context() as patch:
        patch.setattr(share_files, "write", write_elsewhere)
        back_up()
        before = shares(*disks)
        back_up()
        assert shares(*disks) == before and len(before) == 3
        assert conditions() and not index_copies.status().is_current
    back_up()
    assert takes(2, disks, settings.SECRET_KEY) and not conditions()


def test_loss_of_power_at_any_step_leaves_the_key_on_any_two_disks(disks, settings, monkeypatch):
    class PowerLost(Exception):
        pass

    def cut(work):
        def step(*args, **kwargs):
            if not next(steps_left):
                raise PowerLost
            work(*args, **kwargs)

        return step

    back_up()
    monkeypatch.setattr(share_files, "write", cut(share_files.write))
    monkeypatch.setattr(key_sharing, "shred", cut(key_sharing.shred))
    for steps in range(8):
        steps_left, settings.SECRET_KEY_FALLBACKS = count(steps, -1), [str(steps) * 64]
        with pytest.raises(PowerLost):
            key_sharing.take_turn()
        assert takes(2, disks, settings.SECRET_KEY)
    steps_left = count(1)
    key_sharing.take_turn()
    assert len(shares(*disks)) == 4


def test_whole_keys_recover_a_node_until_shares_replace_them(drives_alone, settings):
    key = settings.SECRET_KEY
    assert takes(1, drives_alone, key)
    key_sharing.take_turn()
    assert takes(2, drives_alone, key)
    assert not any((disk / generated_key.FILE_NAME).exists() for disk in drives_alone)
    # A command finds the other drives by the node's list, and a recovery by the settings.
    assert generated_key.read_for_settings(drives_alone[0], []) == key
    assert generated_key.read_for_settings(drives_alone[1], [str(drives_alone[2])]) == key


def test_node_starts_without_the_share_of_its_own_drive_but_not_with_one(drives_alone, settings):
    key_sharing.take_turn()
    first, second, *_ = drives_alone
    next(iter(shares(first))).write_text("")
    assert generated_key.read_for_settings(first, []) == settings.SECRET_KEY
    assert generated_key.read_for_settings(second, [str(first)]) == ""
    with pytest.raises(SettingError, match="takes 2 of them"):
        generated_key.refuse_too_few_shares(second)


def test_drives_without_protection_have_no_whole_key_unless_it_is_wanted(drives_alone, settings):
    protection_goal.store(Goal(disks=0)), tasks.back_up_index()
    assert takes(2, drives_alone, settings.SECRET_KEY)
    settings.RS3GW_KEY_ON_DISKS = False
    tasks.back_up_index()
    assert generated_key.read(drives_alone[0]) == settings.SECRET_KEY
    assert not shares(*drives_alone) and not keys_on(*drives_alone[1:])


def test_no_more_drives_may_fail_than_the_shares_allow(drives_alone):
    back_up()
    assert index_copies.status().spare_drives == 2
    unplug(drives_alone[3]), back_up()
    assert index_copies.status().spare_drives == 1
    assert region_answers.may_fail().disks in (1, None)

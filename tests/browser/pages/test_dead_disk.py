"""An operator follows the admin from a dead disk to a rebuilt one."""

import os

import pytest
from playwright.sync_api import expect

from replication.log.writes import bucket_writes
from replication.repair.healing import healing_jobs
from replication.repair.placement import map_versions
from replication.repair.protection import goal_progress, protection_goal
from rs3gw.backup.tasks import back_up_index
from rs3gw.bodies.core.schemes import Goal
from rs3gw.storage.disks import disk_probes
from tests.browser.axe import violations_in_both_schemes
from tests.browser.page_checks import overflow, shoot
from tests.helpers.servers import wait_until
from tests.integration.storage.disks import disk_helpers
from tests.integration.storage.disks.named_drives import drive_at, own_drive


def work():
    disk_probes.check_all()
    map_versions.store_if_changed()
    healing_jobs.count_round()
    disk_helpers.work_once()
    back_up_index()
    healing_jobs.count_round()


def finish_work():
    wait_until(lambda: work() or goal_progress.current().is_done, seconds=60, what="all is coded")


@pytest.fixture
def mounts(node, settings, tmp_path, monkeypatch):
    monkeypatch.setattr(disk_probes, "space_at", own_drive)
    mounts = [tmp_path / name for name in "abcd"]
    settings.RS3GW_BODY_DIRS, settings.RS3GW_HEAL_INTERVAL_SECONDS = list(map(str, mounts)), 0
    disk_probes.check_all()
    bucket_writes.create_bucket(name="photos")
    protection_goal.store(Goal(disks=2))
    return mounts


def test_second_of_four_disks_is_found_and_replaced(mounts, open_page):
    written = {key: disk_helpers.put(key, os.urandom(600_000)) for key in ("cat.jpg", "dog.jpg")}
    finish_work()
    disk_helpers.unmount(dead := mounts[1])
    work()

    page = open_page("/admin/protection/", is_judged=True)
    expect(page.locator(".machines li li").nth(1)).to_contain_text(f"Failed{dead}/dev/sdb")
    expect(page.get_by_text("3 pieces; a read needs 2")).to_have_count(2)
    shoot(page, "dead-disk-protection")
    page.get_by_role("link", name=f"Replace the disk {dead}").click()
    expect(page.locator(".disk-step")).to_be_visible()

    page.goto("/admin/")
    expect(page.locator(".next-step")).to_contain_text(f"Replace the disk {dead}")
    assert "`" not in page.inner_text("body")
    shoot(page, "dead-disk-overview")
    page.get_by_role("link", name="Show the steps").click()
    verdict, step = page.locator("#verdict"), page.locator(".disk-step")
    expect(verdict).to_have_text("Every object is readable; one more disk may fail")
    expect(step).to_contain_text(f"pull {drive_at(dead).describe()}")
    assert "`" not in page.inner_text("body") and " left" not in step.inner_text()
    shoot(page, "dead-disk-steps")
    assert not violations_in_both_schemes(page)
    narrow = open_page("/admin/disks/", width=390, height=844, scheme="dark")
    shoot(narrow, "dead-disk-steps-narrow")
    assert overflow(narrow) <= 0
    narrow.close()

    page.get_by_role("link", name="Use the new disk").click()
    page.get_by_role("button", name="Replace", exact=True).click()
    expect(step).to_contain_text(f"Wait for the rebuild of {dead}")
    expect(step.get_by_role("progressbar")).to_be_visible()
    shoot(page, "dead-disk-rebuild")
    finish_work()
    expect(verdict).to_have_text("Every object is readable; 2 disks may fail")
    expect(step).to_have_count(0)

    page.get_by_role("link", name="What if the disk with the data directory dies?").click()
    expect(page.locator("pre").first).to_have_text("rs3gw setup --recover")
    shoot(page, "dead-disk-index")
    disk_helpers.unmount(mounts[0]), disk_helpers.unmount(mounts[2])
    assert disk_helpers.read_all(written) == written

"""The pages about disks, with a disk in each state."""

import os

import pytest

from replication.log.writes import bucket_writes, object_writes
from replication.repair.healing import disk_jobs
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs, disk_list, disk_probes, mount_checks
from tests.browser.axe import violations_in_both_schemes
from tests.browser.page_checks import overflow, shoot
from tests.integration.storage.disks.disk_helpers import work_once

PROBLEMS = {
    "missing": "Its folder has no marker, so the disk is probably not mounted.",
    "hanging": "It has not answered for 20 s.",
    "refused": "It belongs to the node node-7, and may have the only copies of objects.",
    "failing": "Several files cannot be read: Input/output error.",
    "read_only": "A write failed: Read-only file system.",
    "slow": "A request took more than 2 s.",
    "full": "Only its reserve is free.",
}


@pytest.fixture
def disks(node, settings, tmp_path):
    settings.RS3GW_BODY_DIRS = [str(tmp_path / name) for name in "abcdefghij"]
    disks, bucket = disk_probes.check_all(), bucket_writes.create_bucket(name="photos")
    for number in range(60):
        key, body = f"2026/a/long/path/picture-{number}.jpg", blobs.stage([os.urandom(20_000)])
        object_writes.put_object(bucket=bucket, key=key, body=body, headers=ObjectHeaders())
    for disk, (state, problem) in zip(disks, PROBLEMS.items(), strict=False):
        disk_list.update_disk(disk.id, state=state, problem=problem)
    disk_jobs.drain(disks[-2].id)
    work_once()
    disk_jobs.drain(disks[-3].id)
    return disks


def test_pages_fit_phone_width_and_pass_accessibility_checks(disks, open_page):
    paths = {
        "overview": "/admin/",
        "nodes": "/admin/nodes/",
        "disks": "/admin/disks/",
        "lost": "/admin/disks/lost-objects/",
        "replace": f"/admin/disks/{disks[0].id}/replace/",
    }
    wide, narrow = open_page(is_judged=True), open_page(width=390, height=844, scheme="dark")
    for name, path in paths.items():
        for label, page in (("wide", wide), ("narrow", narrow)):
            page.goto(path)
            shoot(page, f"disks-{label}-{name}")
            assert overflow(page) <= 0, path
        assert not violations_in_both_schemes(wide), path


def test_form_says_why_folder_cannot_be_added(node, open_page, tmp_path, monkeypatch):
    monkeypatch.setattr(mount_checks, "space_at", lambda _: disk_probes.space_at(tmp_path))
    page = open_page("/admin/disks/")
    shoot(page, "disks-empty")
    page.get_by_role("link", name="Add a disk").click()
    page.get_by_label("Folder").fill(str(tmp_path / "d"))
    page.get_by_role("button", name="Add", exact=True).click()
    page.get_by_text("Its folder does not exist.").wait_for()
    shoot(page, "disks-error")
    (tmp_path / "d").mkdir()
    page.get_by_role("button", name="Add", exact=True).click()
    page.get_by_label("Use this folder all the same").check()
    shoot(page, "disks-not-mounted")
    assert not violations_in_both_schemes(page)
    page.set_viewport_size({"width": 390, "height": 844})
    page.emulate_media(color_scheme="dark")
    shoot(page, "disks-not-mounted-narrow")
    assert overflow(page) <= 0
    page.get_by_role("button", name="Add", exact=True).click()
    page.get_by_text("Added the disk.").wait_for()

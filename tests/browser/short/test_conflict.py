"""An operator compares two concurrent writes, decides, and changes their mind."""

from dataclasses import replace

import pytest
from playwright.sync_api import expect

from replication.log.writes import bucket_writes, object_writes
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import commit, selectors, versions
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import ConflictRecord
from tests.browser.axe import violations_in_both_schemes
from tests.browser.page_checks import overflow, shoot

pytestmark = pytest.mark.timeout(1200)

OLD = "name: figures\nowner: finance\n" + "".join(f"row {n}\n" for n in range(30)) + "total: 17\n"
NEW = OLD.replace("total: 17", "total: 19 <script>alert(1)</script>").replace("row 4", "row four")


@pytest.fixture
def conflicts(node):
    bucket = bucket_writes.create_bucket(name="media", owner="root")

    def write(key, text, **headers):
        body = blobs.stage([text.encode()])
        named = ObjectHeaders(content_type="text/plain", **headers)
        return object_writes.put_object(bucket=bucket, key=key, body=body, headers=named)

    for key in ("important/q3/figures.txt", "important/q3/b.txt", "important/c.txt"):
        theirs = write(f"elsewhere/{key}", NEW, tags={"tier": "premium", "reviewed": "yes"})
        mine = write(key, OLD, tags={"tier": "premium"})
        other = replace(
            theirs,
            key=key,
            row_id=None,
            actor=4096,
            seq=mine.seq,
            hlc=mine.hlc + (776 << 16),
            context=VectorClock(),
            origin_node="euw-b1",
            origin_region="eu-west-1",
        )
        commit.run(lambda other=other: versions.merge_entry(other, inline=None))
    return bucket


def test_conflict_page_shows_diff_of_conflicting_writes(conflicts, open_page):
    page = open_page("/admin/storage/conflictrecord/")
    shoot(page, "conflicts")
    page.get_by_role("link", name="important/q3/figures.txt").click()
    page.locator("ul.served li").first.wait_for()
    shoot(page, "conflict")
    page.get_by_role("link", name="Compare the text of both").click()
    expect(page.locator(".text-diff .new")).to_have_count(2)
    page.locator("ul.served li").first.wait_for()
    assert violations_in_both_schemes(page) == []
    page.set_viewport_size({"width": 390, "height": 844})
    shoot(page, "conflict-390")
    assert overflow(page) <= 0


def test_bulk_conflict_resolution_is_applied_and_undone(conflicts, open_page):
    page = open_page("/admin/storage/conflictrecord/")
    page.get_by_role("link", name="important/q3/figures.txt").click()
    page.get_by_role("radio", name="us-east-1").check()
    page.get_by_label("Decide other conflicts in the same way").check()
    page.get_by_role("button", name="Keep it everywhere").click()
    page.locator(".messagelist", has_text="1 more decided by the rule").wait_for()
    assert ConflictRecord.objects.filter(is_standing=True).count() == 1
    shoot(page, "conflict-decided")
    expect(page.locator(".side", has_text="Kept: readers see this")).to_contain_text("us-east-1")
    assert violations_in_both_schemes(page) == []
    kept = selectors.find_entry(conflicts, "important/q3/figures.txt")
    assert kept.headers.tags == {"tier": "premium"}
    page.get_by_role("button", name="Undo the decision").click()
    page.locator(".messagelist", has_text="got before the decision").wait_for()
    again = selectors.find_entry(conflicts, "important/q3/figures.txt")
    assert again.headers.tags["reviewed"] == "yes"


def test_overwritten_conditional_writes_wait_until_they_are_dismissed(conflicts, open_page):
    def write(**more):
        body, headers = blobs.stage([b"commit"]), ObjectHeaders()
        return object_writes.put_object(
            bucket=conflicts, key="7.manifest", body=body, headers=headers, **more
        )

    other = replace(write(condition=lambda _: None), actor=8192, origin_region="eu-west-1")
    commit.run(lambda: versions.merge_entry(other, inline=None))
    write()
    page = open_page("/admin/storage/conflictrecord/?state__exact=open")
    page.get_by_role("link", name="7.manifest").click()
    page.locator("ul.served li").first.wait_for()
    assert violations_in_both_schemes(page) == []
    page.set_viewport_size({"width": 390, "height": 844})
    assert overflow(page) <= 0
    page.get_by_role("button", name="Leave the key as it is").click()
    expect(page.get_by_text("Resolved by a person")).to_be_visible()

"""Searches and counts that take several steps, in a real browser."""

import pytest
from playwright.sync_api import expect

from replication.log.writes import bucket_writes, object_writes
from rs3gw.s3.admin import finding_pages
from rs3gw.s3.finding import index_batches
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from tests.browser.page_checks import overflow, shoot

pytestmark = pytest.mark.timeout(1200)
# The first step gets no answer, so that there is time to stop it.
HOLD_FIRST_STEP = """{
  const fetchNow = window.fetch;
  window.fetch = (url, options) => {
    if (!String(url).includes("/space/next/")) return fetchNow(url, options);
    window.fetch = fetchNow;
    return new Promise((_, reject) => options.signal.addEventListener("abort", reject));
  };
}"""


def review(page, name):
    for width, scheme in ((390, "dark"), (1280, "light")):
        page.set_viewport_size({"width": width, "height": 800})
        page.emulate_media(color_scheme=scheme)
        shoot(page, f"{name}-{scheme}")
        assert overflow(page) <= 0


def test_steps_run_to_the_end_and_can_be_stopped(node, open_page, monkeypatch):
    monkeypatch.setattr(index_batches, "BATCH_ROWS", 3)
    monkeypatch.setattr(index_batches, "STEP_SECONDS", 0)
    monkeypatch.setattr(finding_pages, "MATCHES_PER_PAGE", 2)
    bucket = bucket_writes.create_bucket(name="photos", owner="root")
    for key in ("a/1", "a/2", "a/3\n", "a/März", "b/1", "b/2", "b/MÄRZ <b>", "märz.pdf"):
        body = blobs.stage([b"x" * 1024])
        object_writes.put_object(bucket=bucket, key=key, body=body, headers=ObjectHeaders())
    page = open_page("/admin/buckets/browse/?bucket=photos")
    expect(page.locator("#listing")).to_contain_text("3 objects, 3.0 KiB")
    expect(page.locator("#listing")).to_contain_text("4 objects, 4.0 KiB")
    review(page, "folder-sizes")

    page.get_by_label("Name contains").fill("märz")
    page.get_by_role("button", name="Find", exact=True).click()
    page.get_by_role("button", name="Find more").click()
    expect(page.locator("#scan")).to_contain_text("The search is complete: 3 objects found.")
    expect(page.locator("#listing .entry")).to_have_count(3)
    review(page, "find")

    page.add_init_script(HOLD_FIRST_STEP)
    page.get_by_role("link", name="Space", exact=True).click()
    page.get_by_role("button", name="Stop").click()
    expect(page.locator("#scan")).to_contain_text("Stopped before the end.")
    review(page, "space")
    page.get_by_role("button", name="Continue").click()
    expect(page.locator("#scan")).to_contain_text("The count is complete.")
    expect(page.locator(".space")).to_contain_text("8.0 KiB in 8 objects")

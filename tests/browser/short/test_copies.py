"""The pages of a bucket that is a copy, in a real browser."""

import pytest
from playwright.sync_api import expect

from replication.log.writes import bucket_writes, object_writes
from replication.regions.connections import region_writes
from rs3gw.s3.accounts import access_keys
from rs3gw.storage import usage
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import Bucket
from tests.browser import axe
from tests.browser.page_checks import overflow, shoot
from tests.helpers.mirrors import activate_mirror

pytestmark = pytest.mark.timeout(600)
SOURCE = "eu-west-1"
BROWSE = "/admin/buckets/browse/?bucket=photos"


@pytest.fixture
def copy(node):
    bucket = bucket_writes.create_bucket(name="photos", owner="root")
    access_keys.create_access_key(name="root's")
    region_writes.save_region(name=SOURCE, endpoints=["127.0.0.5:9"], pairing_key="p" * 40)
    Bucket.objects.update(region=SOURCE)
    return bucket


def test_refused_upload_stops_at_once_with_reason(copy, open_page):
    page = open_page(BROWSE)
    activate_mirror(SOURCE, origin=SOURCE)
    requests = []
    page.on("request", lambda request: requests.append(request.url))
    page.set_input_files("#pick input", {"name": "a", "mimeType": "text/plain", "buffer": b"12"})
    page.get_by_text("Uploaded 0 of 1 files, 0 %; 1 not uploaded").wait_for()
    expect(page.locator("#uploads li")).to_contain_text(f"its main region is {SOURCE}")
    assert sum("presign" in url for url in requests) == 1
    page.complaints.clear()
    page.reload()
    expect(page.locator("#copy-notice")).to_contain_text(f"read-only copy of {SOURCE}")
    expect(page.locator("#pick")).to_have_count(0)
    shoot(page, "copy-read-only")
    assert axe.violations_in_both_schemes(open_page(BROWSE, is_judged=True)) == []


@pytest.mark.parametrize(("width", "scheme"), [(1280, "light"), (390, "dark")])
def test_overview_links_to_unreplicated_writes_in_replica_bucket(copy, open_page, width, scheme):
    body = blobs.stage([b"hello"])
    object_writes.put_object(bucket=copy, key="2026/stray.jpg", body=body, headers=ObjectHeaders())
    usage.measure(seconds_max=60)
    page = open_page(width=width, scheme=scheme, is_judged=True)
    shoot(page, f"copy-overview-{width}")
    page.get_by_role("link", name="List them").first.click()
    page.get_by_role("link", name="2026/stray.jpg").wait_for()
    for name in ("writes", "buckets"):
        shoot(page, f"copy-{name}-{width}")
        assert (axe.violations(page), overflow(page)) == ([], 0)
        page.goto("/admin/buckets/")

"""Buckets and objects in a real browser, on the port where a node answers S3 too."""

import hashlib
import os
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from replication.log.writes import bucket_writes, object_writes
from replication.regions.connections import region_writes
from replication.regions.rules import rule_writes
from rs3gw.bodies import body_reads
from rs3gw.common import clock
from rs3gw.s3.accounts import access_keys, users
from rs3gw.s3.core.policies.templates import bucket_policy_text
from rs3gw.s3.objects import emptying
from rs3gw.s3.objects import presigned_links as objects_links
from rs3gw.s3.setting_handlers import handlers
from rs3gw.storage import listing, selectors, usage
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.core.quotas import Quota
from rs3gw.storage.disks import blobs
from rs3gw.usage.models import UsageDay
from tests.browser import axe
from tests.browser.page_checks import overflow, shoot

pytestmark = pytest.mark.timeout(1200)

HOSTILE = [
    "<script>alert(1)</script>.txt",
    "\"'><img src=x onerror=alert(1)>",
    "invoice\u202efdp.exe",
    "../../admin/secret",
    "..",
    "./dot",
    " two  spaces ",
    "line\r\nend\ttab\x01",
    "per%2Fcent+plus&amp=1#hash?question",
    "back\\slash",
    "//slashes//",
    "größe-日本語-😀",
    "ü" * 512,
]


@pytest.fixture
def photos(node):
    bucket = bucket_writes.create_bucket(name="photos", owner="root")
    access_keys.create_access_key(name="root's")
    return bucket


def put(bucket, key, data=b"hello", **headers):
    return object_writes.put_object(
        bucket=bucket, key=key, body=blobs.stage([data]), headers=ObjectHeaders(**headers)
    )


def keys_of(bucket):
    return [entry.key for entry in listing.list_keys(bucket=bucket).entries]


def browse(page, **query):
    from urllib.parse import urlencode

    page.goto(f"/admin/buckets/browse/?{urlencode({'bucket': 'photos', **query})}")


def test_hostile_keys_are_browsed_downloaded_and_deleted(photos, open_page):
    for key in HOSTILE:
        put(photos, key, key.encode(), tags={"<b>tag</b>": "\u202e'\"><script>"})
    page = open_page()
    seen = []
    folders = [""]
    while folders:
        browse(page, prefix=folders.pop())
        shoot(page, f"hostile-{len(seen)}")
        folders += page.evaluate(
            "[...document.querySelectorAll('[name=folder]')].map(b => decodeURIComponent(b.value))"
        )
        links = page.locator("tbody tr:has([name=object])")
        for index in range(links.count()):
            row = links.nth(index)
            code = row.locator("[name=object]").input_value()
            key = page.evaluate("decodeURIComponent", code)
            with page.expect_download() as download:
                row.locator(".icon-link").click()
            assert download.value.path().read_bytes() == key.encode()
            seen.append((key, row.locator("a.entry").get_attribute("href")))
    assert sorted(key for key, _ in seen) == sorted(HOSTILE)
    for key, url in seen:
        page.goto(url)
        assert page.locator("h1").is_visible()
        assert page.locator(".tags [name=name]").first.input_value() == "<b>tag</b>"
        page.get_by_role("link", name="Delete…").click()
        page.get_by_role("button", name="Delete").click()
        page.locator(".messagelist", has_text="Deleted 1 object").wait_for()
        assert selectors.find_entry(photos, key) is None


def test_files_are_uploaded_small_and_in_parts(photos, open_page, tmp_path):
    small, large = tmp_path / "a <b>.txt", tmp_path / "large.bin"
    small.write_bytes(b"small")
    large.write_bytes(os.urandom(40 * 2**20))
    page = open_page()
    browse(page, prefix="../2026/")
    page.set_input_files("#pick input", [small, large])
    page.get_by_text("Uploaded 2 of 2 files, 100 %").wait_for()
    assert page.locator("#uploads li").count() == 0
    page.locator("#listing", has_text="large.bin").wait_for()
    shoot(page, "uploaded")
    stored = selectors.find_entry(photos, "../2026/large.bin")
    assert len(stored.parts) == 3
    whole = hashlib.sha256(b"".join(body_reads.open_body(stored)))
    assert whole.digest() == hashlib.sha256(large.read_bytes()).digest()

    dropped = page.evaluate_handle(
        "() => { const data = new DataTransfer(); "
        "data.items.add(new File(['dropped'], 'dropped.txt')); return data; }"
    )
    page.dispatch_event("#listing", "drop", {"dataTransfer": dropped})
    page.locator("#listing", has_text="dropped.txt").wait_for()

    small.write_bytes(b"other")
    page.set_input_files("#pick input", [small])
    page.get_by_role("button", name="Replace all").click()
    page.get_by_text("Uploaded 1 of 1 files").wait_for()
    entry = selectors.find_entry(photos, "../2026/a <b>.txt")
    assert b"".join(body_reads.open_body(entry)) == b"other"


def test_uploaded_html_cannot_call_admin_api(photos, open_page):
    reads = "<p id=found></p><script>fetch('/api/buckets/').then(a=>a.text()).catch(e=>'refused')"
    put(
        photos,
        "evil.html",
        f"{reads}.then(t=>found.textContent=t)</script>".encode(),
        content_type="text/html",
    )
    page = open_page()
    page.goto("/admin/buckets/object/?bucket=photos&key=evil.html")
    page.get_by_role("button", name="Create link").click()
    url = page.locator("#shared-link").inner_text()
    shoot(page, "shared")
    address = url.split("&response-content-disposition")[0]
    assert address != url
    link = objects_links.make_link(
        photos, objects_links.LinkRequest(key="evil.html"), endpoint=url.split("/photos/")[0]
    )
    page.goto(link.url)
    page.locator("#found", has_text="refused").wait_for()
    page.complaints.clear()


@pytest.fixture
def lived_in(photos):
    """Versions, tags, a region that waits, and users with keys in every state."""
    bucket_writes.put_bucket_setting(bucket=photos, name="versioning", value="Enabled")
    photos.refresh_from_db()
    region = region_writes.save_region(
        name="eu-west-1", endpoints=["127.0.0.5:9"], pairing_key="p" * 40
    )
    rule_writes.save_rule(name="photos-to-dublin", bucket="photos", region=region)
    put(photos, "2026/plan.txt", b"first", tags={"tier": "gold"}, metadata={"camera": "X100"})
    put(photos, "2026/plan.txt", b"second plan", tags={"tier": "gold", "year": "2026"})
    put(photos, "2026/gone.txt", b"gone")
    object_writes.delete_object(bucket=photos, key="2026/gone.txt")
    for index, key in enumerate(["2026/may/a.jpg", "2026/june.jpg", *HOSTILE]):
        put(photos, key, b"x" * index * 99_999)
    bucket_writes.create_bucket(name="empty", owner="root")
    users.create_user(user_id="alice", account_id="root", display_name="Alice <b>")
    laptop, _ = access_keys.create_access_key(owner="alice", name="laptop")
    access_keys.rotate_access_key(laptop, overlap_seconds=86_400)
    access_keys.disable_access_key(access_keys.create_access_key(owner="alice")[0])
    usage.measure()
    bucket_writes.save_quota(bucket=photos, quota=Quota(12_000_000, 1000))
    rule = "<Filter/><Status>Enabled</Status><Expiration><Date>2020-01-01</Date></Expiration>"
    for name, document in {
        "lifecycle": f"<LifecycleConfiguration><Rule>{rule}</Rule></LifecycleConfiguration>",
        "policy": bucket_policy_text("Anybody may download", "photos"),
    }.items():
        handlers.get_handler(name).write(photos, document, author="olga")
    emptying.start(bucket=photos, prefix="2026/may/")
    UsageDay.objects.bulk_create(
        UsageDay(
            day=clock.utcnow().date() - timedelta(age),
            source=0,
            bucket=name,
            user="root",
            size_bytes=(99 - age) * len(name) * 2**30,
            growth_bytes=(age % 7 - 2) * 2**30,
        )
        for age in range(80)
        for name in ("photos", "backups", "x" * 63)
    )
    return photos


PAGES = {
    "buckets": "buckets/",
    "folder": "buckets/browse/?bucket=photos&prefix=2026/&deleted=1",
    "hostile": "buckets/browse/?bucket=photos",
    "empty": "buckets/browse/?bucket=empty",
    "object": "buckets/object/?bucket=photos&key=2026/plan.txt",
    "deleted": "buckets/object/?bucket=photos&key=2026/gone.txt",
    "delete": "buckets/delete-objects/?bucket=photos&key=2026/plan.txt",
    "empty-folder": "buckets/empty/?bucket=photos&prefix=2026/",
    "nothing-to-empty": "buckets/empty/?bucket=empty",
    "restore": "buckets/restore/?bucket=photos",
    "delete-bucket": "buckets/empty/?bucket=photos&delete=1",
    "move": "buckets/move/?bucket=photos&key=2026/plan.txt",
    "job": "buckets/job/?name=empty:photos",
    "settings": "buckets/settings/?bucket=photos&due=1",
    "settings-access": "buckets/settings/?bucket=photos#tab-access",
    "settings-replication": "buckets/settings/?bucket=photos&rollout=1#tab-replication",
    "no-settings": "buckets/settings/?bucket=empty",
    **{
        name: f"buckets/setting/?bucket=photos&name={name}&rule=0"
        for name in (
            "lifecycle",
            "object_lock",
            "policy",
            "cors",
            "logging",
            "conflict_resolution",
            "backpressure",
        )
    },
    "usage": "usage/?days=90",
    "growth": "usage/?show=growth_bytes&by=user",
    "no-usage": "usage/?bucket=empty",
    "access": "access/",
    "user": "access/user/?user=alice",
    "new-user": "access/new/",
}


def test_bucket_pages_are_accessible_and_responsive(lived_in, open_page):
    page = open_page(is_judged=True)
    found = {}
    for name, path in PAGES.items():
        page.set_viewport_size({"width": 390, "height": 900})
        page.goto(f"/admin/{path}")
        shoot(page, f"{name}-390")
        assert overflow(page) <= 0, name
        found[name] = axe.violations(page)
        page.set_viewport_size({"width": 1280, "height": 900})
        shoot(page, f"{name}-1280")
        assert overflow(page) <= 0, name
        found[name] += axe.violations_in_both_schemes(page)
    assert found == dict.fromkeys(PAGES, [])


def test_link_to_a_setting_opens_its_tab(photos, open_page):
    page = open_page("/admin/buckets/settings/?bucket=photos#cors")
    current = page.locator("#bucket-tabs [aria-current]")
    expect(current).to_have_text("Access")
    expect(page.locator("#cors")).to_be_visible()
    page.get_by_role("link", name="Bucket replication").click()
    expect(current).to_have_text("Replication")
    expect(page.locator("#cors")).to_be_hidden()
    page.get_by_role("link", name="Objects", exact=True).click()
    page.get_by_role("link", name="Bucket settings").click()
    expect(page.locator("#versioning")).to_be_visible()


def test_deleted_object_is_found_and_restored(lived_in, open_page):
    page = open_page()
    browse(page, prefix="2026/")
    assert page.locator("a.entry", has_text="gone.txt").count() == 0
    page.get_by_role("switch", name="Show deleted").click()
    page.locator("a.entry", has_text="gone.txt").click()
    page.get_by_role("link", name="Trace", exact=True).click()
    page.locator("h1", has_text="Trace").wait_for()
    page.go_back()
    page.get_by_role("button", name="Restore").click()
    page.locator(".messagelist", has_text="Restored the version").wait_for()
    assert "2026/gone.txt" in keys_of(lived_in)


def test_user_and_key_are_created_and_key_is_rotated(photos, open_page):
    page = open_page("/admin/access/")
    page.get_by_role("link", name="New user with a key").click()
    page.fill("#id_display_name", "Nightly <b>backup</b>")
    page.fill("#id_user_id", "backup")
    page.fill("#id_bucket", "photos")
    shoot(page, "new-user")
    page.get_by_role("button", name="Create user and key").click()
    secret = page.locator("#secret-2").inner_text()
    shoot(page, "secret-key")
    assert len(secret) == 40
    page.get_by_role("link", name="I have copied it").click()
    old = page.locator("tbody th code").inner_text()
    page.get_by_role("button", name="Replace").click()
    shoot(page, "replace-key")
    page.get_by_role("button", name="Create new key").click()
    page.get_by_role("link", name="I have copied it").click()
    row = page.locator("tr", has_text=old)
    assert "Ends in 7 days" in row.inner_text()


def test_job_is_paused_resumed_and_cancelled_on_its_page(lived_in, open_page):
    page = open_page()
    browse(page)
    page.get_by_role("link", name="Empty a folder").click()
    for button, state in (("Pause", "Paused"), ("Resume", "Running"), ("Cancel", "Cancelled")):
        page.locator(".job").get_by_role("button", name=button).click()
        page.locator(".job .chip", has_text=state).wait_for()


def test_upload_over_quota_shows_error_and_can_be_retried(photos, open_page):
    bucket_writes.save_quota(bucket=photos, quota=Quota(size_bytes=1))
    page = open_page(width=390)
    browse(page)
    files = [{"name": name, "mimeType": "text/plain", "buffer": b"12"} for name in "abcdefg"]
    page.set_input_files("#pick input", files)
    page.get_by_text("7 not uploaded").wait_for()
    assert "may hold 1 B" in page.locator("#uploads li").first.inner_text()
    shoot(page, "uploads-refused")
    page.complaints.clear()
    bucket_writes.save_quota(bucket=photos, quota=Quota())
    page.get_by_role("button", name="Try all again").click()
    page.get_by_text("Uploaded 7 of 7 files").wait_for()

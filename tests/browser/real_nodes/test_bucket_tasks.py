"""An operator's work with buckets on two real nodes: in a German browser, 390 px, by keyboard."""

import csv
import os
import wave
import zipfile
from concurrent.futures import ThreadPoolExecutor
from functools import partial, reduce

import pytest
import requests
from botocore.exceptions import ClientError
from playwright.sync_api import Locator

from tests.browser.keyboard import focused
from tests.browser.page_checks import overflow, shoot
from tests.browser.page_setup import LISTEN, TIMEOUT_MS
from tests.helpers.nodes.cluster import LightCluster, wait_until

pytestmark = pytest.mark.timeout(1200)


@pytest.fixture(scope="module")
def world():
    with LightCluster(topology="us-east-1:2") as cluster:
        yield cluster


@pytest.fixture(scope="module")
def chromium(launch):
    """The whole browser: the headless shell cannot show a PDF."""
    with launch("chromium") as browser:
        yield browser


@pytest.fixture
def s3(world):
    """A client of the node whose admin is not used."""
    return world.s3(world.nodes[1])


@pytest.fixture
def page(chromium, world):
    context = chromium.new_context(
        base_url=world.nodes[0]["s3_url"],
        viewport={"width": 390, "height": 844},
        locale="de-DE",
        timezone_id="Europe/Berlin",
    )
    context.set_default_timeout(TIMEOUT_MS)
    context.add_init_script(LISTEN)
    page, errors = context.new_page(), []
    page.on("pageerror", lambda error: errors.append(str(error)))
    page.goto("/admin/login/?next=/admin/buckets/")
    page.fill("#id_username", world.report["admin_user"])
    page.fill("#id_password", world.report["admin_password"])
    press(page, "Log in")
    page.wait_for_url("**/admin/buckets/")
    yield page
    context.close()
    assert errors == []


def press(page, name, key="Enter"):
    """Use a link, button or box that the Tab key can reach."""
    roles = ("link", "button", "switch") if key == "Enter" else ("checkbox", "radio")
    found = reduce(Locator.or_, [page.get_by_role(role, name=name) for role in roles])
    assert found.first.evaluate("element => element.tabIndex") >= 0
    page.wait_for_load_state()
    assert overflow(page) <= 0
    assert page.evaluate("window.complaints") == []
    focused(found.first).press(key)


def see(page, text):
    page.get_by_text(text).first.wait_for()
    shoot(page, "task-" + "".join(filter(str.isalnum, text)))


def open_bucket(page, s3, name):
    s3.create_bucket(Bucket=name)
    page.goto("/admin/buckets/")
    press(page, name)


def test_files_are_uploaded_previewed_renamed_downloaded_deleted_and_restored(page, s3, tmp_path):
    open_bucket(page, s3, "files")
    s3.put_bucket_versioning(Bucket="files", VersioningConfiguration={"Status": "Enabled"})
    folder = tmp_path / "Büro"
    (folder / "raw").mkdir(parents=True)
    (folder / "note.txt").write_text("Grüße <b>")
    (folder / "raw" / "large.bin").write_bytes(large := os.urandom(2**20) * 200)
    page.screenshot(path=folder / "picture.png")
    page.pdf(path=folder / "paper.pdf")
    with wave.open(str(folder / "sound.wav"), "wb") as sound:
        sound.setparams((1, 1, 8000, 0, "NONE", ""))
        sound.writeframes(bytes(8000))
    page.get_by_label("Upload a folder").set_input_files(folder)
    see(page, "Uploaded 5 of 5 files, 100 %")
    press(page, "Büro/")
    for name, tag, is_shown in (
        ("picture.png", "img", "element.naturalWidth === 390"),
        ("sound.wav", "audio", "element.duration === 1"),
        ("paper.pdf", "iframe", "element.contentDocument.contentType === 'application/pdf'"),
        ("note.txt", "pre", "element.textContent === 'Grüße <b>'"),
    ):
        press(page, name)
        shown = partial(page.locator(f".preview {tag}").evaluate, f"element => {is_shown}")
        wait_until(shown, 30, f"the preview of {name}")
        see(page, name)
        press(page, "Büro")
    press(page, "Choose note.txt", "Space")
    press(page, "Rename or move…")
    page.get_by_label("Name", exact=True).fill("letter.txt")
    page.keyboard.press("Enter")
    see(page, "Moved 1 object.")
    press(page, "Choose all", "Space")
    with page.expect_download() as download:
        press(page, "Download as ZIP")
    with zipfile.ZipFile(download.value.path()) as archive:
        assert archive.read("raw/large.bin") == large
    press(page, "Delete selected…")
    press(page, "Delete 5 objects")
    press(page, "Show deleted")
    press(page, "Restore many objects…")
    page.get_by_label("Date and time").fill("24.12.2020 18:00")
    page.keyboard.press("Enter")
    see(page, "6 objects would be restored.")
    press(page, "Restore")
    see(page, "6 objects restored")
    assert s3.get_object(Bucket="files", Key="Büro/letter.txt")["Body"].read().startswith(b"Gr")


def test_read_only_access_key_lists_all_buckets_but_reads_only_its_own(page, s3, world):
    for name in ("readable", "closed"):
        s3.create_bucket(Bucket=name)
    page.goto("/admin/access/")
    press(page, "New user with a key")
    page.get_by_label("Name", exact=True).fill("Reports")
    page.get_by_label("In the bucket").fill("readable")
    press(page, "Create user and key")
    keys = [page.locator(f"#secret-{number}").inner_text() for number in (1, 2)]
    reader = world.client_with(world.nodes[0], *keys)
    assert "readable" in [bucket["Name"] for bucket in reader.list_buckets()["Buckets"]]
    reader.list_objects_v2(Bucket="readable")
    with pytest.raises(ClientError, match="AccessDenied"):
        reader.list_objects_v2(Bucket="closed")
    with pytest.raises(ClientError, match="AccessDenied"):
        reader.put_object(Bucket="readable", Key="a")


def test_versioning_lifecycle_lock_quota_and_policy_are_set(page, s3):
    open_bucket(page, s3, "records")
    press(page, "Bucket settings")
    press(page, "Change Versioning")
    press(page, "Keep older versions", "Space")
    press(page, "Save")
    press(page, "Add Lifecycle rules")
    page.get_by_label("Delete older versions after").fill("1.000")
    see(page, "delete older versions after 1,000 days")
    press(page, "Save")
    press(page, "Change Object Lock")
    press(page, "Governance", "Space")
    page.get_by_label("For how many days").fill("30")
    press(page, "I understand", "Space")
    press(page, "Save")
    press(page, "Change Quota")
    page.get_by_label("size at most").fill("1,5 KiB")
    press(page, "Save")
    see(page, "0 B of 1.5 KiB")
    press(page, "Bucket access")
    press(page, "Change Policy")
    page.get_by_label("Document").fill('{"Statement": ')
    page.locator("#preview .notice").wait_for()
    press(page, "Anybody may download")
    see(page, "This makes the bucket public")
    press(page, "Save")
    see(page, "Allow everybody")
    press(page, "Bucket replication")
    press(page, "Change Write and read modes")
    see(page, "A read sees")
    press(page, "Save")
    see(page, "Saved: Write and read modes")
    s3.put_object(Bucket="records", Key="a", Body=bytes(1536))
    assert s3.head_object(Bucket="records", Key="a")["ObjectLockMode"] == "GOVERNANCE"
    with pytest.raises(ClientError, match="QuotaExceeded"):
        s3.put_object(Bucket="records", Key="b", Body=b"x")


def test_large_bucket_is_emptied_and_deleted(page, s3):
    open_bucket(page, s3, "scratch")
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda n: s3.put_object(Bucket="scratch", Key=f"{n}"), range(600)))
    press(page, "Bucket settings")
    press(page, "Delete this bucket…")
    page.get_by_label("Type scratch to confirm").fill("scratch")
    see(page, "holds 600 objects")
    press(page, "Delete 600 objects and the bucket")
    see(page, "The bucket was deleted.")
    wait_until(
        lambda: "scratch" not in [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]],
        30,
        "the other node has deleted it too",
    )


def test_usage_reports_and_access_logs_cover_all_nodes(page, s3, world):
    for name in ("videos", "logs"):
        s3.create_bucket(Bucket=name)
    logging = {"LoggingEnabled": {"TargetBucket": "logs", "TargetPrefix": ""}}
    s3.put_bucket_logging(Bucket="videos", BucketLoggingStatus=logging)
    s3.put_object(Bucket="videos", Key="a", Body=bytes(100_000))
    for node in world.nodes:
        url = world.s3(node).generate_presigned_url("get_object", {"Bucket": "videos", "Key": "a"})
        assert requests.get(url, timeout=30).ok

    def is_counted():
        rows = world.api(world.nodes[0], "GET", "/api/usage/?bucket=videos")
        return [(row["size_bytes"], row["bytes_out"]) for row in rows] == [(100_000, 200_000)]

    def logs():
        keys = [one["Key"] for one in s3.list_objects_v2(Bucket="logs").get("Contents", [])]
        return b"".join(s3.get_object(Bucket="logs", Key=key)["Body"].read() for key in keys)

    wait_until(is_counted, 120, "the traffic of both nodes")
    wait_until(lambda: logs().count(b"Signature=hidden") == 2, 120, "the logs of both nodes")
    press(page, "Sections")
    press(page, "Buckets")
    page.wait_for_url("**/buckets/")
    for name in ("Usage", "7 days", "Growth", "videos"):
        press(page, name)
    see(page, "Only the bucket")
    with page.expect_download() as download:
        press(page, "Download CSV")
    [row] = csv.DictReader(download.value.path().read_text().splitlines())
    assert (row["user"], row["growth_bytes"], row["bytes_out"]) == ("root", "100000", "200000")

"""Pages that stop early say so, and their links lead through all the rest."""

import html
import re
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from urllib.parse import urljoin

import pytest

from replication.log.writes import bucket_writes
from replication.models import CopyJob
from rs3gw.common import clock, database
from rs3gw.kms import admin as key_pages
from rs3gw.s3.objects import selection
from rs3gw.storage import index_window, listing, usage
from tests.helpers.large_data import add_buckets, add_objects, add_small_objects, add_versions

OBJECTS = "/admin/storage/objectversion/"


def follow(console, url, label):
    """Return the contexts of a page and of those that a link leads on to."""
    contexts = []
    for _ in range(50):
        page = console.get(url)
        contexts.append(page.context)
        link = re.search(rf'href="([^"]*)"[^>]*>(?:{label})<', page.text)
        if not link:
            return contexts
        url = urljoin(url, html.unescape(link[1]))
    raise AssertionError("The links do not end.")


def test_parts_of_the_object_list_have_each_match_once(console, monkeypatch):
    monkeypatch.setattr(index_window, "ROWS_MAX", 3)
    first, second = add_buckets(["first", "second"])
    keys = ["a", "b/1", "b/2 &", "b/3", "b/4", "c", "d"]
    for bucket in (first, second):
        add_objects(bucket, keys)

    def listed(query):
        parts = follow(console, f"{OBJECTS}?{query}", "Show the next part")
        return [row.key for part in parts for row in part["cl"].result_list]

    assert listed("") == listed("start=nonsense") == keys * 2
    assert listed("q=b/") == keys[1:5] * 2
    assert listed(f"bucket__id__exact={second.pk}") == keys
    add_versions(second, "bb", 7, deleted=0)
    add_versions(second, "e", 0, deleted=1)
    assert listed("state__exact=tombstone") == ["e"]


@pytest.mark.parametrize("seconds", [0, 60])
def test_history_is_searched_past_keys_that_did_not_exist(console, bucket, monkeypatch, seconds):
    monkeypatch.setattr(usage, "STEP_ROWS", 2)
    monkeypatch.setattr(listing, "SEARCH_SECONDS", seconds)
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    add_small_objects(bucket, ["a", "f/4x", "f/8x", "h", "z"], age_days=30)
    add_small_objects(bucket, [f"{name}/{n}" for name in "efg" for n in range(9)], age_days=1)
    url = f"/admin/buckets/history/?bucket=photos&at={clock.utcnow() - timedelta(days=9):%F+%T}"

    def names(url):
        pages = follow(console, url, "Search further")
        assert (len(pages) == 1) == bool(seconds)
        rows = [row for one in pages for row in (*one["folders"], *(i[0] for i in one["items"]))]
        return sorted(row.name for row in rows)

    assert names(url) == ["a", "f", "h", "z"]
    assert names(f"{url}&prefix=f/") == ["4x", "8x"]


def test_questions_about_a_large_folder_say_at_least(console, bucket, monkeypatch):
    monkeypatch.setattr(selection, "SHOWN_COUNT_MAX", 3)
    add_objects(bucket, ["a/1", "a/2", "b/1", "b/2", "b/3", "b/4", "c/1"])
    for name in ("delete-objects", "move"):
        url = f"/admin/buckets/{name}/?bucket=photos"
        assert "At least 3 objects" in console.post(url, {"folder": ["a/", "b/", "c/"]}).text
        assert ">2 objects" in console.post(url, {"folder": "a/"}).text
    empty = "/admin/buckets/empty/?bucket=photos"
    assert "holds at least 3 objects" in console.get(f"{empty}&prefix=b/").text
    assert "holds 7 objects" in console.get(empty).text
    assert console.get("/api/buckets/photos/empty/?prefix=b/").json()["version_count"] == 4


def test_page_of_a_key_counts_for_longer_on_request(console, monkeypatch):
    monkeypatch.setattr(key_pages, "COUNT_SECONDS", -1)
    console.post("/api/encryption-keys/", {"account": "root", "name": "pay"})
    pages = follow(console, "/admin/encryption-keys/key/?account=root&name=pay", "Count for longer")
    assert [page["protected"].is_complete for page in pages] == [False, True]
    assert str(pages[0]["protected"]) == "an unknown number of objects"


def test_comparison_that_has_stopped_at_its_budget_is_not_shown_as_done():
    job = CopyJob(kind="verify", state="done", phase="first", done_objects=1, total_objects=9)
    assert job.status_label == "Partly done" and job.status_tone != "ok"
    job.left = 1
    assert job.status_tone == "warn"


def test_listing_does_not_wait_for_one_of_a_past_time(bucket, monkeypatch):
    others = []

    def list_meanwhile(*_):
        monkeypatch.setattr(database, "fetch_all", lambda *_: [])
        others.append(pool.submit(listing.list_keys, bucket=bucket).result(30))
        return []

    with ThreadPoolExecutor(1) as pool:
        monkeypatch.setattr(database, "fetch_all", list_meanwhile)
        listing.list_keys(bucket=bucket, as_of=clock.utcnow())
    assert others

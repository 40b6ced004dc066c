"""Searching a bucket, the sizes of its folders, and what takes its space."""

import base64
import html
import json
import re
from datetime import timedelta
from unicodedata import normalize

import pytest
from click.testing import CliRunner
from django.utils.html import strip_tags

from replication.log.writes import bucket_writes, object_writes
from rs3gw.audit.models import AuditEntry
from rs3gw.command_line.client import Client
from rs3gw.command_line.commands import remote
from rs3gw.s3 import kept_access
from rs3gw.s3.finding import index_batches, space_report
from rs3gw.s3.finding.core import space_tally
from rs3gw.storage import multipart_parts, selectors, usage
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from tests.helpers.team_members import logged_in, make_member

OBJECTS, SPACE = "/api/buckets/photos/objects/", "/api/buckets/photos/space/"
SIZES = {"a/": 0, "a/1": 1, "a/2": 2, "a/x/3": 3, "b": 40, "c/": 0, "c/1": 5, "c/x": 6, "d/1": 7}


@pytest.fixture(autouse=True)
def short_steps(monkeypatch):
    monkeypatch.setattr(index_batches, "BATCH_ROWS", 2)
    monkeypatch.setattr(index_batches, "STEP_SECONDS", 0)


@pytest.fixture
def reader(node):
    return logged_in(make_member("ada", blue="reader"))


@pytest.fixture
def photos(reader, put_object):
    bucket = bucket_writes.create_bucket(name="photos", owner="blue")
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    bucket.refresh_from_db()
    for key, size in SIZES.items():
        put_object(bucket, key, b"x" * size)
    return bucket


def search_pages(client, **query):
    pages = [client.get(OBJECTS, query).json()]
    while pages[-1]["is_truncated"]:
        query["start_after"] = pages[-1]["next_start_after"]
        pages.append(client.get(OBJECTS, query).json())
    return pages


def found(client, **query):
    return [one["key"] for page in search_pages(client, **query) for one in page["objects"]]


def space(client, **query):
    report = client.get(SPACE, query).json()
    while not report["is_complete"]:
        report = client.post(f"{SPACE}next/", {"cursor": report["cursor"]}).json()
    return report


def folder_sizes(client):
    url, sizes = ["/admin/buckets/browse/?bucket=photos"], {}
    while url:
        page = client.get(html.unescape(url[0])).text
        cells = re.findall(r'data-part="size-(\w)%2F">(<span.*? B)</span>', page)
        sizes |= {name: strip_tags(cell) for name, cell in cells}
        url = re.findall(r'action="([^"]*folder-sizes[^"]*)"', page)
    return sizes


def test_search_ignores_case_and_unicode_form_and_has_no_wildcards(bucket, put_object, api):
    decomposed = normalize("NFD", "x/ärger")
    for key in ("ÄRGER", decomposed, "arger", "Straße", "1%", "a_b", 'q"\\\n', "İzmir", "ΟΔΟΣ"):
        put_object(bucket, key)
    expected = {
        "äR": [decomposed, "ÄRGER"],
        normalize("NFD", "Är"): [decomposed, "ÄRGER"],
        "x/a": [],
        "STRASSE": ["Straße"],
        "ẞ": ["Straße"],
        "%": ["1%"],
        "_": ["a_b"],
        "\\": ['q"\\\n'],
        "izmir": ["İzmir"],
        "δος": ["ΟΔΟΣ"],
    }
    assert {part: found(api, contains=part) for part in expected} == expected


def test_search_by_size_and_date_finds_only_current_objects(photos, api):
    object_writes.delete_object(bucket=photos, key="c/x")
    assert found(api, size_min=5, size_max="7 B", limit=1) == ["c/1", "d/1"]
    assert found(api, size_max=0, prefix="c") == ["c/"]
    at = selectors.find_version(photos, "b").last_modified
    later = at + timedelta(milliseconds=1)
    assert found(api, contains="b", modified_after=at, modified_before=later) == ["b"]
    assert found(api, contains="b", modified_before=at) == []
    assert found(api, contains="b", modified_after=later) == []
    assert found(api, contains="b", modified_after="3 days ago") == ["b"]


@pytest.mark.parametrize("batch_rows", [1, 2, 3, 100])
def test_search_lists_each_folder_with_a_match_once(photos, api, monkeypatch, batch_rows):
    monkeypatch.setattr(index_batches, "BATCH_ROWS", batch_rows)
    for part, folders in {"X": ["a/", "c/"], "/": ["a/", "c/", "d/"]}.items():
        pages = search_pages(api, contains=part, delimiter="/", limit=1)
        assert [one for page in pages for one in page["common_prefixes"]] == folders


def test_bad_criteria_are_refused(bucket, console):
    for query in (
        "size_min=-1",
        "size_min=big",
        f"size_max={10**30}",
        "size_min=2&size_max=1",
        "modified_after=soon",
        "modified_after=0001-01-01T00:00:00%2B14:00",
        "modified_after=2027-01-02&modified_before=2027-01-01",
        f"contains={'x' * 1025}",
    ):
        assert console.get(f"{OBJECTS}?{query}").status_code == 400, query
        assert "errorlist" in console.get(f"/admin/buckets/find/?bucket=photos&{query}").text


def test_unfinished_scans_give_no_verdict(photos, reader):
    page = reader.get("/admin/buckets/find/?bucket=photos&contains=zz").text
    assert "0 found so far" in page and "No object matches" not in page
    assert "Largest objects so far" in reader.get("/admin/buckets/space/?bucket=photos").text
    assert "objects,</span>" not in reader.get("/admin/buckets/browse/?bucket=photos").text


def test_folders_show_size_and_count(photos, reader):
    expected = {"a": "4 objects, 6 B", "c": "3 objects, 11 B", "d": "1 object, 7 B"}
    assert folder_sizes(reader) == expected


def test_space_ranks_folders_objects_and_old_versions(photos, reader, put_object, monkeypatch):
    monkeypatch.setattr(space_tally, "LARGEST", 2)
    for _ in range(4):
        put_object(photos, "d/1", b"123")
    object_writes.delete_object(bucket=photos, key="a/2")
    audited = AuditEntry.objects.count()
    report = space(reader)
    assert list(report["total"].values()) == ["", 8, 58, 5, 18, 1]
    assert [one["key"] for one in report["largest_folders"]] == ["d/", "c/"]
    assert [one["key"] for one in report["largest_objects"]] == ["b", "c/x"]
    assert report["largest_old_versions"][0] == {"key": "d/1", "version_count": 4, "size_bytes": 16}
    assert [one["key"] for one in space(reader, prefix="a/")["largest_folders"]] == ["a/x/"]
    assert AuditEntry.objects.count() == audited


def test_space_counts_open_uploads_and_says_if_some_are_missing(photos, reader, monkeypatch):
    for key, size in (("a/small", 1), ("large", 9)):
        new = multipart_parts.NewUpload(key=key, owner="blue", headers=ObjectHeaders())
        upload = multipart_parts.create_upload(bucket=photos, new=new)
        for number in (1, 2):
            multipart_parts.put_part(upload=upload, number=number, body=blobs.stage([b"x" * size]))
    uploads = space(reader)["open_uploads"]
    assert [one["key"] for one in uploads.pop("largest")] == ["large", "a/small"]
    assert uploads == {"count": 2, "size_bytes": 20, "is_complete": True}
    assert "18 B in 1 upload" in reader.get("/admin/buckets/space/?bucket=photos&prefix=l").text
    monkeypatch.setattr(space_report, "UPLOADS_PER_NODE", 1)
    assert not space(reader)["open_uploads"]["is_complete"]


def test_damaged_cursor_is_refused(photos, api):
    good = base64.urlsafe_b64decode(api.get(SPACE).json()["cursor"])
    for text in (
        b"7",
        good[:-5],
        good.replace(str(photos.incarnation).encode(), b"another"),
        good.replace(b"a/1", rb"\ud800"),
        good.replace(b"a/1", rb"\u0000"),
        good.replace(b": 1", b": " + b"9" * 400),
    ):
        answer = api.post(f"{SPACE}next/", {"cursor": base64.urlsafe_b64encode(text).decode()})
        assert (answer.status_code, answer.json()["code"]) == (400, "InvalidCursor")


def test_versions_hidden_from_listings_are_not_found_or_counted(photos, reader, monkeypatch):
    monkeypatch.setattr(kept_access, "listing_filter", lambda *_: lambda one: one.size_bytes > 5)
    assert found(reader, contains="/") == ["c/x", "d/1"]
    markers = {page["next_start_after"] for page in search_pages(reader, contains="zz")}
    assert markers <= {"b", "c/x", "d/1", ""}
    assert space(reader)["total"]["size_bytes"] == 53
    assert folder_sizes(reader) == {"c": "1 object, 6 B", "d": "1 object, 7 B"}


def test_member_who_may_list_only_folder_by_folder_cannot_search(photos, reader):
    cursor = reader.get(SPACE).json()["cursor"]
    statement = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": ["s3:ListBucket", "s3:ListBucketVersions"],
        "Resource": "arn:aws:s3:::photos",
        "Condition": {"StringNotEquals": {"s3:delimiter": "/"}},
    }
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    bucket_writes.put_bucket_setting(bucket=photos, name="policy", value=policy)
    assert reader.get("/admin/buckets/browse/?bucket=photos").status_code == 200
    assert folder_sizes(reader) == {}
    for client, status in ((reader, 403), (logged_in(make_member("bo", red="owner")), 404)):
        assert client.get(OBJECTS, {"contains": "x", "delimiter": "/"}).status_code == status
        assert client.get(SPACE).status_code == status
        assert client.post(f"{SPACE}next/", {"cursor": cursor}).status_code == status
        assert client.get("/admin/buckets/folder-sizes/?bucket=photos").status_code == status
        for page in ("find", "space"):
            assert "a/1" not in client.get(f"/admin/buckets/{page}/?bucket=photos").text


def test_head_shows_size_endpoint_and_visibility(photos, reader, settings, monkeypatch):
    settings.RS3GW_PUBLIC_URL = "http://127.0.0.1:9/"
    for name in ("browse", "find", "space"):
        page = reader.get(f"/admin/buckets/{name}/?bucket=photos").text
        assert "64 B with old versions, 9 objects<" in page
        assert "<code>http://127.0.0.1:9</code>" in page and "Private" in page
    monkeypatch.setattr(usage, "is_exact", lambda: False)
    assert "not counted yet" in reader.get("/admin/buckets/browse/?bucket=photos").text
    usage.measure(seconds_max=600)
    assert "9 objects<" in reader.get("/admin/buckets/browse/?bucket=photos").text


def test_commands_take_all_steps(photos, api, monkeypatch):
    def send(_, method, path, *, query=None, body=None):
        return (api.get(path, query) if method == "GET" else api.post(path, body)).json()

    def run(line):
        words = f"buckets {line} --url http://127.0.0.1:9 --token secret"
        return CliRunner().invoke(remote, words, catch_exceptions=False).stdout

    monkeypatch.setattr(Client, "send", send)
    assert run("find photos X --size-min 4").split()[1:] == ["6", "c/x"]
    assert len(json.loads(run("find photos / --limit 3 --json"))) == 3
    assert json.loads(run("space photos --json"))["total"]["size_bytes"] == 64
    monkeypatch.setattr("rs3gw.common.terminal.is_terminal", lambda: True)
    assert re.search(r"Largest objects:\n.*\nb +40 B", run("space photos"))

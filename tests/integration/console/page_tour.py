"""A node with many objects, and a tour of all its pages: every route, and what they link to."""

import html
import re
import socket
from typing import NamedTuple
from urllib.parse import parse_qsl, urlencode, urljoin, urlsplit

from django.db import transaction
from django.urls import get_resolver

from cluster import selectors as cluster
from cluster.models import Node
from replication.log.writes import bucket_writes
from replication.models import BodyChange
from replication.regions.rules import rule_writes
from replication.repair.healing import healing_jobs
from rs3gw.common import clock, database, hlc
from rs3gw.storage import selectors, usage
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID
from rs3gw.storage.models import ObjectVersion
from tests.integration.replication.repair.healing.region import create_row

PARAMETER = re.compile(r"\(\?P<(\w+)>[^)]*\)|<(?:\w+:)?(\w+)>")
LINK = re.compile(r'(?:href|hx-get|data-[\w-]+)="([/?][^"#]*)')
ROW_ID = re.compile(r"/\d+/|(?<!/admin)/[^/]+/(?=(change|delete|history|password)/$)")
FIELDS = {"bucket": "photos", "region": "eu-west-1", "account": "root", "node_id": "node-2"}
NUMBERED = {"object_id", "row_id", "pk", "content_type_id"}
NAMES = {"encryption-keys": "pay", "rule": "copy", "team": "root", "s3-users": "root"}
NAMES |= {"nodes": "node-2", "regions": "eu-west-1", "mirrors": "eu-west-1"}
# Links that differ only in these values lead to the same kind of page.
POSITIONS = {"key", "after", "start", "version_id", "prefix", "in", "at", "p", "row", "bucket"}
# These end the session, send the objects themselves, or repeat another page.
# The pages of the manual read only files; `test_manual.py` visits all of them.
LEFT_OUT = re.compile(r"logout|download|/zip|/api/(schema|docs)|_changelist_filters|/admin/docs/\w")
# These count on request: a folder exactly for programs, and what a key protects for ten seconds.
LONG_COUNTS = re.compile(r"/api/.*/empty/\?prefix|/api/encryption-keys/.*/usage/|&count=1")
_NUMBERS = "WITH RECURSIVE s (n) AS (SELECT %s UNION ALL SELECT n + 1 FROM s WHERE n + 1 < %s)"


class Visit(NamedTuple):
    url: str
    form: str | None = None

    def send(self, client):
        if self.form is None:
            response = client.get(self.url)
        else:
            response = client.post(self.url, self.form, "application/x-www-form-urlencoded")
        assert response.status_code != 500, self
        return response.status_code, response.getvalue().decode(errors="replace")


def refuse_connections(monkeypatch):
    """Let no page reach anything outside this process."""

    def refuse(*_, **__):
        raise ConnectionRefusedError

    monkeypatch.setattr(socket.socket, "connect", refuse)
    monkeypatch.setattr(socket, "getaddrinfo", refuse)


def set_up(client, region, put_object):
    """Make photos with versions, logs without, and a rule, quotas, a lifecycle and a key."""
    for name in ("photos", "logs", "small"):
        put_object(bucket_writes.create_bucket(name=name, owner="root"), "cat")
    photos = selectors.get_bucket("photos")
    bucket_writes.put_bucket_setting(bucket=photos, name="versioning", value="Enabled")
    lifecycle = "/admin/buckets/setting/?bucket=photos&name=lifecycle&rule=new"
    saved = client.post(lifecycle, {"rule_id": "old", "days": 900, "is_enabled": "on"})
    assert saved.status_code == 302
    rule_writes.save_rule(name="copy", bucket="photos", region=region)
    for path in ("buckets/photos", "s3-users/root"):
        changed = client.patch(f"/api/{path}/", {"quota_bytes": 2**50}, "application/json")
        assert changed.status_code == 200
    made = client.post("/api/encryption-keys/", {"account": "root", "name": "pay"})
    assert made.status_code == 201, made.text


def add_members(settings, node):
    settings.RS3GW_CLUSTER_ENABLED, settings.RS3GW_REPLICATION_FACTOR = True, 2
    settings.RS3GW_HEAL_INTERVAL_SECONDS = 0
    create_row(node.node_id, is_self=True)
    create_row("node-2")
    Node.objects.update(address="127.0.0.1:9")
    cluster.invalidate_cache()


def add_rows(start, stop):
    """Add index rows to SQLite, with files that only the database knows.

    Of ten, three are objects in logs. The folder big/ of photos gets four objects, an older
    version, a delete marker and a tombstone.
    """
    photos, logs = (selectors.get_bucket(name).pk for name in ("photos", "logs"))
    values = {f.column: f'"{f.column}"' for f in ObjectVersion._meta.fields if not f.primary_key}
    values |= {
        "bucket_id": f"IIF(d < 7, {photos}, {logs})",
        "key": "IIF(d < 7, 'big/', '') || printf('%%09d', n + (d = 4))",
        "version_id": "IIF(d < 7, printf('%%032d', n), 'null')",
        "is_latest": "d <> 4",
        "state": "CASE d WHEN 5 THEN 'marker' WHEN 6 THEN 'tombstone' ELSE 'live' END",
        "actor": "7",
        "seq": "n + 1",
        "hlc": f"{hlc.pack(clock.now_ms() - 30 * 86_400_000)} + n",
        "sha256": "IIF(d IN (5, 6), '', printf('%%02x%%062x', n %% 256, n))",
        "size_bytes": "IIF(d IN (5, 6), 0, 20000)",
        "origin_region": "'eu-west-1'",
        "listed_sum": "NULL",
        "entry_sum": "NULL",
    }
    newest = usage.newest_row_id()
    with transaction.atomic():
        database.execute(
            f"INSERT INTO storage_objectversion ({', '.join(values)}) {_NUMBERS} "
            f"SELECT {', '.join(values.values())} FROM (SELECT n, n %% 10 AS d FROM s), "
            "(SELECT * FROM storage_objectversion LIMIT 1)",
            (start, stop),
        )
        database.execute(
            "INSERT INTO storage_bodylocation (sha256, disk, size_bytes) SELECT sha256, %s, "
            "size_bytes FROM storage_objectversion WHERE id > %s AND +state = 'live'",
            (DATA_DIRECTORY_ID, newest),
        )
    usage.measure(seconds_max=60)


def count_copies():
    for _ in range(20):
        healing_jobs.count_round()
        if not BodyChange.objects.exists():
            return
    raise AssertionError("The census does not end.")


def routes(patterns=None, prefix="/"):
    for pattern in get_resolver().url_patterns if patterns is None else patterns:
        route = prefix + str(pattern.pattern).removeprefix("^")
        if hasattr(pattern, "url_patterns"):
            yield from routes(pattern.url_patterns, route)
        elif route.startswith(("/admin/", "/api/", "/metrics")):
            yield route


def visits_of_route(route):
    name = next((name for word, name in NAMES.items() if word in route), "photos")

    def value(match):
        field = match[1] or match[2]
        is_number = "<int:" in match[0] or field in NUMBERED
        return "1" if is_number else FIELDS.get(field, name)

    path = PARAMETER.sub(value, route).rstrip("?$")
    queries = [{}]
    if "bucket" in path or "trace" in path:
        base = {} if "photos" in path else {"bucket": "photos"}
        queries += [base, {**base, "prefix": "big/"}, {**base, "key": "cat"}]
    return [Visit(f"{path}?{urlencode(query)}") for query in queries]


def typed_visits(region):
    """Return what no link leads to: searches, previews, and the questions before a change."""
    moment = clock.utcnow().strftime("%Y-%m-%dT%H:%M:%S")
    photos, rules = "?bucket=photos", "/admin/replication/bucketreplicationconfig"
    objects = f"/admin/storage/objectversion/?bucket__id__exact={selectors.get_bucket('photos').pk}"
    return [
        Visit("/admin/search/?q=photos/big/0"),
        Visit("/admin/search/?q=nothing"),
        Visit(f"{objects}&is_latest__exact=0&state__exact=marker"),
        Visit(f"{objects}&q=big/&state__exact=tombstone&o=-4"),
        Visit(f"{objects}&q=big/&is_latest__exact=1&state__exact=live&o=4"),
        Visit("/admin/buckets/browse/?bucket=logs"),
        Visit("/admin/protection/change/?disks=0"),
        Visit("/api/protection/preview?disks=0"),
        Visit("/admin/outage/?node=node-1&region=eu-west-1"),
        Visit(f"/admin/buckets/browse/{photos}&prefix=big/&find=nothing"),
        Visit(f"/admin/buckets/find/{photos}&name=nothing"),
        Visit(f"/admin/buckets/history/{photos}&prefix=big/&at={moment}"),
        Visit(f"/admin/buckets/history/{photos}&at=2020-01-01T00:00:00"),
        Visit(f"/admin/buckets/delete-objects/{photos}", "folder=big/"),
        Visit(f"/admin/buckets/move/{photos}", "folder=big/"),
        Visit(f"/admin/buckets/restore/{photos}&selected=1", "folder=big/"),
        Visit(f"/admin/buckets/restore/{photos}", f"what=as_of&moment={moment}&count="),
        Visit(
            f"/admin/buckets/setting/preview/{photos}&name=lifecycle&rule=new",
            "rule_id=soon&days=1&is_enabled=on",
        ),
        Visit(f"{rules}/preview/?rule=1", f"bucket=photos&region={region.pk}"),
    ]


def _kind(visit):
    url = urlsplit(visit.url)
    has_objects = "buckets/" in url.path or "objectversion" in url.path
    query = {
        (name, has_objects and name not in POSITIONS and value)
        for name, value in parse_qsl(url.query)
    }
    return ROW_ID.sub("/1/", url.path), frozenset(query), visit.form


def tour(client, region, meter):
    """Visit each kind of page up to two links from a route; return what `meter` yields for each."""
    found, typed = {}, typed_visits(region)
    waiting = typed + [visit for route in routes() for visit in visits_of_route(route)]
    seen = set()
    for _ in range(3):
        visits, waiting = waiting, []
        for visit in visits:
            if (_kind(visit) in seen and visit not in typed) or LEFT_OUT.search(visit.url):
                continue
            if LONG_COUNTS.search(visit.url):
                continue
            seen.add(_kind(visit))
            with meter() as measured:
                status, text = visit.send(client)
            # A standby redirects from the pages that change objects.
            assert status in (200, 302) or visit not in typed, visit
            if status == 200:
                found[visit] = measured
                waiting += _links(visit, text)
    return found


def _links(visit, text):
    path, _, query = visit.url.partition("?")
    urls = [urljoin(visit.url, html.unescape(link)) for link in LINK.findall(text)]
    if 'id="searchbar"' in text:
        urls += [f"{path}?q={word}" for word in ("big/", "nothing")]
    if query != ("" if "objectversion" in path else "bucket=photos"):
        # Filters and orders are tried where objects are listed.
        urls = [url for url in urls if not url.startswith(f"{path}?") or "?q=" in url]
    return [Visit(url) for url in urls if url.startswith(("/admin/", "/api/"))]

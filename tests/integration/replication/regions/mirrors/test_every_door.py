"""Every changing route of S3, the admin and REST at a standby, as a member and as staff.

A new route that changes a bucket or its objects needs a line in `OF_OBJECTS` or `OF_BUCKETS`.
"""

import json
import re
from datetime import timedelta

import pytest
from django.contrib.auth import get_user_model
from django.test import Client
from django.urls import get_resolver, resolve

from replication.jobs import member_jobs, turns
from replication.log import registers
from replication.models import BucketReplicationConfig, CopyJob
from replication.regions.grants import services as grants
from rs3gw.common import clock
from rs3gw.s3.core import operation_routing
from rs3gw.storage.models import Bucket, ObjectVersion
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    VERSIONING,
    mirror,
    work,
)
from tests.mirrors import fail_over
from tests.property.regions.sites import key_of
from tests.team_members import make_member

pytestmark = pytest.mark.long
API, PAGE = "/api/buckets/files", "/admin/buckets"
TAGGING = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
RULE = {"name": "copy", "region": US, "destination_bucket": "more"}
MOVE = {"name": "moved", "to_folder": "", "to_bucket": "files"}
# Valid requests, in an order in which the main region takes them all. Staff are refused these too.
OF_OBJECTS = [
    ("PUT", f"{API}/object/content/?key=new", "text"),
    ("PUT", f"{API}/object/tags/?key=a", {"tags": {"a": "b"}}),
    ("POST", f"{API}/object/restore/", {"key": "a", "version_id": "OLDER"}),
    ("DELETE", f"{API}/object/?key=new", {}),
    ("POST", f"{API}/move/", {"prefix": "x/", "to_prefix": "y/"}),
    ("POST", f"{API}/delete-objects/", {"prefix": "x/"}),
    ("POST", f"{API}/restore/", {"since": "EARLIER"}),
    ("POST", f"{API}/empty/", {"prefix": "x/"}),
    ("POST", f"{PAGE}/new-folder/?bucket=files", {"name": "folder"}),
    ("POST", f"{PAGE}/object/?bucket=files&key=a", {"action": "restore", "version": "OLDER"}),
    ("POST", f"{PAGE}/move/?bucket=files&key=b", MOVE),
    ("POST", f"{PAGE}/restore/?bucket=files", {"what": "since", "moment": "EARLIER"}),
    ("POST", f"{PAGE}/history/?bucket=files&at=NOW", {"object": "a", "confirmed": "yes"}),
    ("POST", f"{PAGE}/empty/?bucket=files&prefix=x/", {}),
    ("POST", f"{PAGE}/delete-objects/?bucket=files&key=a", {"confirmed": "yes"}),
    ("POST", "/api/buckets/", {"name": "by-rest"}),
]
# Staff may change these at a standby; see docs/reference/mirrors.md.
OF_BUCKETS = [
    ("POST", f"{PAGE}/new/", {"name": "by-page", "team": "alice"}),
    ("PUT", f"{API}/settings/tagging/", {"document": TAGGING}),
    ("POST", f"{PAGE}/setting/?bucket=files&name=tagging", {"tags": "c=d"}),
    ("PUT", f"{API}/history/", {"days": 3}),
    ("DELETE", "/api/buckets/empty/", {}),
]
# They would need a third region to succeed.
OF_RULES = [
    ("POST", "/api/rules/", {**RULE, "bucket": "files"}),
    ("POST", f"{PAGE}/rule/?bucket=files", RULE),
]
# They need lifecycle rules with work to do.
OF_LIFECYCLE = [
    ("POST", f"{API}/lifecycle/run/", {}),
    ("POST", f"{PAGE}/lifecycle/run/?bucket=files", {}),
]
# They change neither a bucket nor its objects.
QUERIES = re.compile(r"/(preview|presign|space|space/next|download|job|choose|find|folder-sizes)/$")
REFUSAL = re.compile(f"(main region is|standby of) {US}|cannot remove the copy")
PARAMETER = re.compile(r"\(\?P<\w+>[^)]*\)|<(?:\w+:)?\w+>")
FIELDS = {"bucket": "files", "key": "a", "prefix": "x/", "confirmed": "yes"}


@pytest.fixture
def standby(regions):
    us, eu = regions
    with us.entered():
        make_member("ada", alice="owner")
    us.put("files")
    us.put("empty")
    us.put("files", VERSIONING, {"versioning": ""})
    for key in ("a", "a", "b", "x/1"):
        us.put(f"files/{key}", key)
    mirror(us, eu)
    with eu.entered():
        grants.grant(account="alice", region=US)
    return eu


def client_of(name):
    client = Client(raise_request_exception=False)
    client.force_login(get_user_model().objects.get(username=name))
    return client


def send(client, method, url, body):
    now = clock.utcnow()
    older = ObjectVersion.objects.filter(key="a").earliest("hlc").version_id
    text = json.dumps([url, body]).replace("OLDER", older).replace("NOW", f"{now:%FT%T}")
    url, body = json.loads(text.replace("EARLIER", f"{now - timedelta(hours=1):%FT%T}"))
    if url.startswith("/api/"):
        return client.generic(method, url, json.dumps(body), "application/json")
    return client.post(url, body, follow=True)


def objects():
    jobs = CopyJob.objects.filter(kind__in=member_jobs.OBJECT_KINDS)
    versions = ObjectVersion.objects.order_by("pk")
    return list(versions.values_list("pk", "state", "tags")), list(jobs.values_list("name", "run"))


def everything():
    return (
        objects(),
        list(Bucket.objects.order_by("pk").values_list("name", "state")),
        [(one.scope, one.name, one.hlc) for one in registers.BUCKET_SETTINGS.current()],
        list(BucketReplicationConfig.objects.order_by("name").values_list("name", "is_enabled")),
    )


def changing_routes(patterns=None, prefix="/"):
    for pattern in get_resolver().url_patterns if patterns is None else patterns:
        route = prefix + str(pattern.pattern).removeprefix("^")
        if hasattr(pattern, "url_patterns"):
            yield from changing_routes(pattern.url_patterns, route)
        elif route.startswith(("/admin/", "/api/")) and "logout" not in route:
            view = getattr(pattern.callback, "cls", None)
            served = getattr(pattern.callback, "actions", None) or (dir(view) if view else ["post"])
            path = PARAMETER.sub("files", route).rstrip("?$")
            for method in ("post", "put", "patch", "delete"):
                if method in served:
                    yield method.upper(), path, pattern.callback


def test_standby_refuses_what_the_main_region_takes(standby):
    with standby.entered():
        member, staff, before = client_of("ada"), client_of(f"admin-{EU}"), everything()
        of_staff = [*OF_OBJECTS, *OF_LIFECYCLE]
        for client, requests in ((member, [*of_staff, *OF_BUCKETS, *OF_RULES]), (staff, of_staff)):
            for request in requests:
                answer = send(client, *request)
                assert REFUSAL.search(answer.text), request
                assert answer.status_code in ((403, 503) if "/api/" in request[1] else (200,))
                assert everything() == before, request

        fail_over(US, main=EU)
        for request in (*OF_OBJECTS, *OF_BUCKETS):
            before = everything()
            # For 72 hours, a shared login removes no copy.
            answer = send(staff if "empty" in request[1] else member, *request)
            assert everything() != before, (request, answer.text[:300])
            CopyJob.objects.filter(kind__in=member_jobs.OBJECT_KINDS).update(state="cancelled")


def test_no_route_changes_a_copy_and_each_for_buckets_has_an_example(standby):
    examples = (*OF_OBJECTS, *OF_BUCKETS, *OF_RULES, *OF_LIFECYCLE)
    tried = {(method, resolve(url.partition("?")[0]).func) for method, url, _ in examples}
    # Many views have a second path, without the slash or with a format.
    routes = {(method, view): path for method, path, view in reversed(list(changing_routes()))}
    without_example = []
    with standby.entered():
        for name, state in (("ada", everything), (f"admin-{EU}", objects)):
            client, before = client_of(name), state()
            for (method, view), path in routes.items():
                url = f"{path}?bucket=files&key=a"
                if path.startswith("/api/"):
                    answer = client.generic(method, url, "{}", "application/json")
                else:
                    answer = client.post(url, FIELDS)
                assert state() == before, (name, method, path)
                is_admitted = name == "ada" and answer.status_code not in (403, 405)
                is_of_bucket = path.startswith(("/api/buckets/", PAGE)) and not QUERIES.search(path)
                if is_admitted and is_of_bucket and (method, view) not in tried:
                    without_example.append((method, path))
            assert client.get("/api/buckets/").status_code == 200, "the walk has logged out"

    assert len(routes) > 200
    assert without_example == []


def test_standby_refuses_every_change_of_a_bucket_by_s3(standby):
    for (method, parameter), operation in operation_routing.BUCKET.items():
        if operation in operation_routing.BUCKET_CHANGES:
            path = "/other" if operation == "CreateBucket" else "/files"
            answer = standby.s3(key_of("alice"), method, path, {parameter: ""} if parameter else {})
            assert answer.status == 503, operation


def test_job_ends_when_its_region_becomes_the_standby(regions, standby):
    us = regions[0]
    name = us.api("POST", "buckets/files/delete-objects/", {"prefix": "x/"})["name"]

    with us.entered():
        fail_over(EU, main=EU)
        turns.run_time_slice(job := CopyJob.objects.get(name=name))
        fail_over(EU, main=US)
    work(us)

    assert (job.state, us.get("files/x/1")) == ("cancelled", "x/1")
    assert "Another region takes the writes" in job.last_error

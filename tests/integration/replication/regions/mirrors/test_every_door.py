"""Every changing route of S3, IAM, the admin and REST at a standby, as a member and as staff.

A new route needs a line in `standby_requests`.
"""

import json
import re
from datetime import timedelta

import pytest
from botocore.exceptions import ClientError
from django.contrib.auth import get_user_model
from django.test import Client
from django.urls import get_resolver, resolve

from replication.jobs import turns
from replication.log import registers
from replication.models import BucketReplicationConfig, CopyJob, RegionKind, ReplicationRegion
from replication.models.jobs import OBJECT_KINDS
from replication.regions.grants import services as grants
from replication.regions.rules import rule_writes
from rs3gw.common import clock
from rs3gw.common.web.pages import member_rules
from rs3gw.importing.buckets import import_jobs
from rs3gw.kms import key_registers
from rs3gw.s3.accounts import access_keys, memberships
from rs3gw.s3.core import operation_routing
from rs3gw.s3.iam import iam_endpoint
from rs3gw.s3.models import AccessKey, S3User
from rs3gw.storage.models import Bucket, ObjectVersion
from rs3gw.teams import invitations
from tests.helpers.mirrors import fail_over
from tests.helpers.team_members import make_member
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    VERSIONING,
    mirror,
    work,
)
from tests.integration.replication.regions.mirrors.standby_requests import (
    OF_BUCKETS,
    OF_EARLIER,
    OF_INVITING,
    OF_KEYS,
    OF_LIFECYCLE,
    OF_OBJECTS,
    OF_RULES,
    OF_STAFF,
    OF_TEAMS,
    OPERATED_BY_STAFF,
    WITHOUT_REFUSAL,
)
from tests.integration.s3.in_process import client_with
from tests.simulation.regions.sites import SECRET, key_of

REFUSAL = re.compile(f"(main region is|standby of) ({US}|{EU})|cannot remove the copy")
PARAMETER = re.compile(r"\(\?P<\w+>[^)]*\)|<(?:\w+:)?\w+>")
FIELDS = {"bucket": "files", "key": "a", "prefix": "x/", "confirmed": "yes"}


@pytest.fixture
def standby(regions):
    us, eu = regions
    with us.entered():
        ada = memberships.user_id_of(make_member("ada", alice="owner"), "alice")
        access_keys.create_access_key(owner=ada, access_key_id="ADASKEY")
        make_member("wes", alice="writer")
    us.api("POST", "encryption-keys/", {"account": "alice", "name": "pay"})
    us.put("files")
    us.put("empty")
    us.put("files", VERSIONING, {"versioning": ""})
    for key in ("a", "a", "b", "x/1"):
        us.put(f"files/{key}", key)
    mirror(us, eu)
    with eu.entered():
        grants.grant(account="alice", region=US)
    return eu


def add_endpoint():
    ReplicationRegion.objects.create(name="cloud", kind=RegionKind.S3)


def client_of(name):
    client = Client(raise_request_exception=False)
    client.force_login(get_user_model().objects.get(username=name))
    return client


def send(client, method, url, body, code=""):
    now = clock.utcnow()
    older = ObjectVersion.objects.filter(key="a").earliest("hlc").version_id
    text = json.dumps([url, body]).replace("OLDER", older).replace("NOW", f"{now:%FT%T}")
    url, body = json.loads(
        text.replace("CODE", code).replace("EARLIER", f"{now - timedelta(hours=1):%FT%T}")
    )
    if url.startswith("/api/"):
        return client.generic(method, url, json.dumps(body), "application/json")
    return client.post(url, body, follow=True)


def objects():
    jobs = CopyJob.objects.filter(kind__in=OBJECT_KINDS)
    versions = ObjectVersion.objects.order_by("pk")
    return list(versions.values_list("pk", "state", "tags")), list(
        jobs.values_list("name", "run", "state")
    )


def everything():
    return (
        objects(),
        list(Bucket.objects.order_by("pk").values_list("name", "state")),
        [(one.scope, one.name, one.hlc) for one in registers.BUCKET_SETTINGS.current()],
        list(BucketReplicationConfig.objects.order_by("name").values_list("name", "is_enabled")),
        list(S3User.objects.values_list("user_id", "policies")),
        list(AccessKey.objects.values_list("access_key_id", "ends_at")),
        get_user_model().objects.count(),
        invitations.open_invitations(),
        registers.fingerprint(key_registers.KEYS, key_registers.SECRETS),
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
                    yield method.upper(), path, pattern


def admits_members(pattern):
    view = pattern.callback
    own = getattr(view, "initkwargs", {}).get("access")
    access = own or getattr(getattr(view, "cls", None), "access", None)
    return access.members is not None if access else pattern.name in member_rules


def needs_no_example(method, path, pattern):
    path = f"{path.rstrip('/')}/"
    if any(re.fullmatch(one, f"{method} {path}") for one in WITHOUT_REFUSAL.values()):
        return True
    return not admits_members(pattern) and OPERATED_BY_STAFF.match(path)


def not_refused(client, requests, code=""):
    before, found = everything(), []
    for request in requests:
        answer = send(client, *request, code)
        is_error = "/api/" not in request[1] or answer.status_code >= 400
        if not (is_error and REFUSAL.search(answer.text)) or everything() != before:
            found.append((request, answer.status_code, answer.text[:200]))
    return found


def test_standby_refuses_what_the_main_region_takes(standby):
    with standby.entered():
        add_endpoint()
        region = ReplicationRegion.objects.get(name=US)
        rule_writes.save_rule(
            name="own", bucket="files", region=region, destination_bucket="more", is_enabled=False
        )
        member, staff = client_of("ada"), client_of(f"admin-{EU}")
        of_both = [*OF_OBJECTS, *OF_LIFECYCLE, *OF_INVITING]
        assert not_refused(member, [*of_both, *OF_BUCKETS, *OF_KEYS, *OF_RULES, *OF_TEAMS]) == []
        assert not_refused(staff, [*of_both, *OF_STAFF]) == []

        fail_over(US, main=EU)
        for request in (*OF_OBJECTS, *OF_BUCKETS, *OF_TEAMS, *OF_INVITING):
            before = everything()
            # For 72 hours, a shared login removes no copy.
            answer = send(staff if "empty" in request[1] else member, *request)
            assert everything() != before, (request, answer.text[:300])
            CopyJob.objects.filter(kind__in=OBJECT_KINDS).update(state="cancelled")


def test_no_route_changes_a_copy_and_each_has_an_example_or_a_reason(standby):
    examples = (*OF_OBJECTS, *OF_BUCKETS, *OF_KEYS, *OF_RULES, *OF_LIFECYCLE)
    examples += (*OF_TEAMS, *OF_INVITING, *OF_EARLIER, *OF_STAFF)
    tried = {(method, resolve(url.partition("?")[0]).func) for method, url, _ in examples}
    # Many views have a second path, without the slash or with a format.
    routes = {
        (method, one.callback): (path, one)
        for method, path, one in reversed(list(changing_routes()))
    }
    without_example = []
    with standby.entered():
        for name, state in (("ada", everything), (f"admin-{EU}", objects)):
            client, before = client_of(name), state()
            for (method, view), (path, pattern) in routes.items():
                url = f"{path}?bucket=files&key=a"
                if path.startswith("/api/"):
                    answer = client.generic(method, url, "{}", "application/json")
                else:
                    answer = client.post(url, FIELDS)
                assert answer.status_code in (403, 404) or state() == before, (name, method, path)
                is_known = (method, view) in tried or needs_no_example(method, path, pattern)
                if name != "ada" and answer.status_code != 405 and not is_known:
                    without_example.append((method, path))
            assert state() == before
            assert client.get("/api/buckets/").status_code == 200, "the walk has logged out"

    assert len(routes) > 200
    assert not without_example, f"Add these to standby_requests.py: {without_example}"


def test_standby_refuses_every_change_of_a_bucket_by_s3(standby):
    for (method, parameter), operation in operation_routing.BUCKET.items():
        if operation in operation_routing.BUCKET_CHANGES:
            path = "/other" if operation == "CreateBucket" else "/files"
            answer = standby.s3(key_of("alice"), method, path, {parameter: ""} if parameter else {})
            assert answer.status == 503, operation


def test_standby_refuses_changes_by_s3_control(standby):
    control = client_with(key_of("alice"), SECRET, service="s3control")
    files = {"AccountId": "123456789012", "ResourceArn": "arn:aws:s3:::files"}
    with standby.entered():
        with pytest.raises(ClientError) as tagging:
            control.tag_resource(**files, Tags=[{"Key": "a", "Value": "1"}])
        with pytest.raises(ClientError) as untagging:
            control.untag_resource(**files, TagKeys=["a"])
    for refused in (tagging, untagging):
        assert refused.value.response["ResponseMetadata"]["HTTPStatusCode"] == 503


def test_standby_refuses_every_change_by_iam_but_a_revocation(standby):
    for name in iam_endpoint.ACTIONS:
        if not name.startswith(("Get", "List", "DeleteAccessKey")):
            assert standby.iam((key_of("alice"), SECRET), name).status == 503, name


def test_former_main_region_goes_on_with_no_invitation_job_or_import(regions, standby):
    us = regions[0]
    with us.entered():
        add_endpoint()
        make_member("nina")
        owner, staff = client_of("ada"), client_of(f"admin-{US}")
        code = send(owner, *OF_INVITING[0]).json()["code"]
        send(owner, "POST", "/api/buckets/files/delete-objects/", {"prefix": "x/"})
        send(owner, "POST", "/api/jobs/delete:files/pause/", {})
        send(staff, *OF_STAFF[-1])

        fail_over(EU, main=EU)

        assert not_refused(client_of("nina"), OF_EARLIER[:3], code) == []
        assert not_refused(owner, OF_EARLIER[3:]) == not_refused(staff, OF_EARLIER[3:4]) == []
        turns.run_time_slice(import_jobs.find("files"))
        assert import_jobs.find("files").state == "paused"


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

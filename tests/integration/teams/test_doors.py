"""Jobs end with whoever asked for them, and each door writes to the same logs."""

import json

import pytest
from django.test import Client

from replication.log.writes import bucket_writes
from rs3gw.audit.models import AuditEntry
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role
from rs3gw.people.models import ApiToken
from rs3gw.s3.accounts import access_keys, memberships
from rs3gw.storage import selectors
from rs3gw.usage import spool
from tests.helpers.team_members import PASSWORD, logged_in, make_member
from tests.integration.rest_requests import send
from tests.integration.s3.in_process import client_with
from tests.integration.teams.team_files import deny, finished, keys_in, versioned_bucket

PHOTOS = "/api/buckets/photos"
KEYS = ["a/cat", "a/pay"]


@pytest.fixture(autouse=True)
def ada(node, put_object):
    owner = make_member("ada", blue="owner")
    bucket = versioned_bucket("photos", "blue")
    for key in KEYS:
        put_object(bucket, key, b"12345")
    return owner


@pytest.fixture
def olga():
    return people.make_person(username="olga", role=Role.OPERATOR, password=PASSWORD)


@pytest.fixture
def access_log(ada, monkeypatch):
    """The requester, operation, key and status of each line."""
    target = json.dumps({"bucket": "photos", "prefix": "logs/"})
    bucket = selectors.get_bucket("photos")
    bucket_writes.put_bucket_setting(bucket=bucket, name="logging", value=target)
    found = []

    def keep(lines):
        for fields in (line.split() for _, line in lines):
            found.append((fields[5], fields[7], fields[8], fields[12]))

    monkeypatch.setattr(spool, "buffer_log_lines", keep)
    return found


def block(person):
    person.is_active = False
    person.save()


@pytest.mark.parametrize(
    ("name", "end"),
    [
        ("ada", lambda _: people.revoke_token(ApiToken.objects.get())),
        ("olga", lambda _: people.revoke_token(ApiToken.objects.get())),
        ("ada", lambda person: people.change_person(person, password="reset by an admin")),
        ("olga", block),
        ("olga", lambda person: person.groups.clear()),
    ],
)
def test_job_ends_with_its_person_or_token(request, name, end):
    person = request.getfixturevalue(name)
    client = Client(headers={"Authorization": f"Token {people.make_token(person)[1]}"})
    started = send(client, "post", f"{PHOTOS}/delete-objects/", {"prefix": "a/"})

    end(person)
    job = finished(started)

    assert (job.state, keys_in("photos")) == ("cancelled", KEYS)
    assert "blocked or removed" in job.last_error


def test_access_log_has_what_people_and_their_jobs_do(ada, olga, access_log):
    client, user = logged_in(ada), memberships.user_id_of(ada, "blue")
    deny("s3:GetObject*", "photos/a/pay")
    for key in KEYS:
        client.get(f"{PHOTOS}/object/content/?key={key}").getvalue()
    reads = [(user, "REST.GET.OBJECT", "a/cat", "200"), (user, "REST.GET.OBJECT", "a/pay", "403")]
    assert access_log == reads

    client.get(f"{PHOTOS}/object/content/zip/").getvalue()
    assert access_log[-2:] == reads

    logged_in(olga).get("/admin/buckets/object/?bucket=photos&key=a/pay")
    assert access_log[-1] == ("staff=olga", "REST.GET.OBJECT", "a/pay", "200")
    send(client, "put", f"{PHOTOS}/object/content/?key=b", "text")
    assert access_log[-1] == (user, "REST.PUT.OBJECT", "b", "200")
    send(client, "put", f"{PHOTOS}/settings/policy/", {"document": ""})
    assert access_log[-1] == (user, "REST.DELETE.BUCKETPOLICY", "-", "200")
    finished(send(logged_in(olga), "post", f"{PHOTOS}/delete-objects/", {"names": ["b"]}))
    assert ("staff=olga", "REST.DELETE.OBJECT", "b", "204") in access_log


def test_audit_log_has_what_a_key_changes_in_a_bucket_or_is_refused(ada):
    def s3_of(person):
        key, secret = access_keys.create_access_key(owner=memberships.user_id_of(person, "blue"))
        return client_with(key.access_key_id, secret)

    owner, reader = s3_of(ada), s3_of(make_member("rita", blue="reader"))
    site = {"IndexDocument": {"Suffix": "index.html"}}
    owner.put_bucket_website(Bucket="photos", WebsiteConfiguration=site)
    owner.put_object(Bucket="photos", Key="b", Body=b"")
    with pytest.raises(reader.exceptions.ClientError):
        reader.delete_bucket_website(Bucket="photos")

    refused, done = AuditEntry.objects.filter(via="s3")
    assert (done.action, done.outcome) == ("S3 PutBucketWebsite photos", "done")
    assert done.who.startswith("blue/ada (")
    assert "index.html" in str(done.changes)
    assert (refused.action, refused.outcome) == ("S3 DeleteBucketWebsite photos", "refused")

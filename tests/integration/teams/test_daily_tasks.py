"""What a team does without an admin: keys for applications, deleted files, types, addresses."""

import json
import re
from datetime import timedelta

import pytest
from botocore.exceptions import ClientError

from rs3gw.common import clock
from rs3gw.people import services as people
from rs3gw.s3.accounts import access_keys, iam_entities, memberships, users
from rs3gw.s3.lifecycle.expiry_run import run_now
from rs3gw.storage import selectors
from rs3gw.storage.core.quotas import Quota
from tests.helpers.site_visits import visit
from tests.helpers.team_members import logged_in, make_member
from tests.integration.rest_requests import send
from tests.integration.s3.in_process import client_with
from tests.integration.teams.team_files import deny, keys_in, versioned_bucket

APPLICATIONS = "/admin/my-keys/applications/?team=blue"
SHOP = {"name": "shop", "buckets": ["files"], "access": "read-write"}
FILE = {"Bucket": "files", "Key": "a"}
OBJECT, PAGE = "/api/buckets/files/object/?key=a", "/admin/buckets/object/?bucket=files&key=a"


def s3_as(user_id):
    key, secret = access_keys.create_access_key(owner=user_id)
    return client_with(key.access_key_id, secret)


@pytest.fixture
def ada(node):
    return make_member("ada", blue="owner")


@pytest.fixture
def writer(ada):
    return logged_in(make_member("wes", blue="writer"))


@pytest.fixture(autouse=True)
def s3(ada):
    s3 = s3_as(memberships.user_id_of(ada, "blue"))
    s3.create_bucket(Bucket="files")
    s3.put_object(**FILE, Body=b"12345", Tagging="t=1", Metadata={"m": "2"})
    return s3


def versions(s3):
    return [one["VersionId"] for one in s3.list_object_versions(Bucket="files").get("Versions", [])]


def shown_key(response):
    return re.findall(r"<code[^>]*>([^<]+)</code>", response.text.partition("secrets")[2])[:2]


def test_application_key_opens_the_chosen_buckets_and_outlives_its_maker(ada):
    versioned_bucket("other", "blue")
    owner = logged_in(ada)
    shop = client_with(*shown_key(owner.post(APPLICATIONS, SHOP)))
    reads = SHOP | {"name": "report", "access": "read-only"}
    report = client_with(*shown_key(owner.post(APPLICATIONS, reads)))
    assert "Read and write: files" in owner.get(APPLICATIONS).text

    people.set_accounts(ada, {})
    ada.delete()

    version = shop.put_object(**FILE, Body=b"new")["VersionId"]
    assert report.get_object(**FILE)["Body"].read() == b"new"
    for refused in (
        lambda: shop.list_objects(Bucket="other"),
        lambda: shop.delete_object(**FILE, VersionId=version),
        lambda: report.put_object(**FILE),
    ):
        with pytest.raises(ClientError, match="AccessDenied"):
            refused()


def test_only_owners_of_its_team_replace_and_remove_an_application(ada, writer):
    owner, eve = logged_in(ada), logged_in(make_member("eve", red="owner"))
    shop = {"application": "shop"}
    keys = [shown_key(owner.post(APPLICATIONS, one)) for one in (SHOP, shop | {"add": ""})]
    assert "name is taken" in owner.post(APPLICATIONS, SHOP).text
    for client, url in ((writer, APPLICATIONS), (eve, APPLICATIONS), (eve, APPLICATIONS[:-4])):
        client.post(url, shop | {"delete": keys[0][0]})
    owner.post(APPLICATIONS, shop | {"remove": ""})

    for key in keys:
        client_with(*key).head_object(**FILE)
        owner.post(APPLICATIONS, shop | {"delete": key[0]})
        with pytest.raises(ClientError, match="InvalidAccessKeyId"):
            client_with(*key).get_object(**FILE)
    owner.post(APPLICATIONS, shop | {"remove": ""})
    assert iam_entities.entities_of("blue", "user") == []


def test_refused_application_leaves_no_user(ada):
    versioned_bucket("foreign", "root")
    denial = {"Statement": [{"Effect": "Deny", "Action": "iam:CreateAccessKey", "Resource": "*"}]}
    membership = users.get_user(memberships.user_id_of(ada, "blue"))
    users.put_user_policy(membership, "no-keys", json.dumps(denial))

    for fields, error in (
        ({"name": "Web Shop"}, "Try web-shop."),
        ({"buckets": []}, "Choose at least one bucket"),
        ({"buckets": ["foreign"]}, "not one of the available choices"),
        ({}, "not authorized to perform iam:CreateAccessKey"),
    ):
        assert error in logged_in(ada).post(APPLICATIONS, SHOP | fields).text
    assert iam_entities.entities_of("blue", "user") == []


def test_new_bucket_of_a_team_states_how_long_it_keeps_files(s3, writer, admin_client, settings):
    writer.post("/admin/buckets/new/", {"name": "page", "team": "blue"})
    send(writer, "post", "/api/buckets/", {"name": "rest"})
    admin_client.post("/admin/storage/bucket/add/", {"name": "staff", "owner": "blue"})
    s3_as("blue").create_bucket(Bucket="account")
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    settings.RS3GW_TEAM_KEEP_DAYS = 0
    s3.create_bucket(Bucket="off")

    keeping = {
        name
        for name in (one["Name"] for one in s3.list_buckets()["Buckets"])
        if "kept for 30 days" in writer.get(f"/admin/buckets/browse/?bucket={name}").text
    }
    assert keeping == {"files", "page", "rest", "staff"}


@pytest.mark.parametrize(("days", "is_asked", "left"), [(29, 0, 1), (32, 0, 0), (32, 1, 1)])
def test_deleted_file_expires_unless_versions_were_asked_for(s3, monkeypatch, days, is_asked, left):
    if is_asked:
        s3.put_bucket_versioning(Bucket="files", VersioningConfiguration={"Status": "Enabled"})
    s3.delete_object(**FILE)
    later = clock.utcnow() + timedelta(days=days)

    with monkeypatch.context() as patch:
        patch.setattr(clock, "utcnow", lambda: later)
        run_now(selectors.get_bucket("files"), is_forced=True)

    assert len(versions(s3)) == left


def test_writer_brings_back_a_deleted_file_although_the_quota_is_full(s3, writer):
    users.update_user(users.get_user("blue"), quota=Quota(6, 0))
    send(writer, "delete", OBJECT)
    with pytest.raises(ClientError, match="Older versions count too"):
        s3.put_object(Bucket="files", Key="b", Body=b"123")

    writer.post(PAGE, {"action": "restore", "version": versions(s3)[0]})

    assert (keys_in("files"), len(versions(s3))) == (["a"], 1)


def test_client_that_knows_no_versions_can_delete_its_bucket(s3):
    def is_refused():
        with pytest.raises(ClientError, match="BucketNotEmpty"):
            s3.delete_bucket(Bucket="files")
        return len(versions(s3)) == 2

    s3.put_object(Bucket="files", Key="b")
    s3.delete_object(**FILE)
    assert is_refused()
    s3.delete_object(Bucket="files", Key="b")
    deny("s3:DeleteObjectVersion", "files/b")
    assert is_refused()

    s3.delete_bucket_policy(Bucket="files")
    s3.delete_bucket(Bucket="files")
    assert selectors.find_bucket("files") is None


def test_versions_that_were_asked_for_keep_their_bucket(s3, ada):
    s3.put_bucket_versioning(Bucket="files", VersioningConfiguration={"Status": "Enabled"})
    s3.delete_object(**FILE)

    assert send(logged_in(ada), "delete", "/api/buckets/files/").status_code == 409


def test_type_and_caching_are_corrected_and_the_rest_stays(s3, writer):
    writer.post(PAGE, {"action": "headers", "content_type": "text/html; charset=utf-8"})
    send(writer, "patch", OBJECT, {"cache_control": "public, max-age=60"})

    got = s3.get_object(**FILE)
    assert got["ContentType"] == "text/html; charset=utf-8"
    assert got["CacheControl"] == "public, max-age=60"
    assert (got["Body"].read(), got["Metadata"], got["TagCount"]) == (b"12345", {"m": "2"}, 1)


def test_bad_or_forbidden_headers_change_nothing(s3, writer):
    for name, text in (
        ("content_type", "html"),
        ("content_type", "a/b\r\nc: d"),
        ("cache_control", "3600"),
        ("cache_control", "max-age=1h"),
    ):
        refusal = send(writer, "patch", OBJECT, {name: text})
        assert (refusal.status_code, name in refusal.text) == (400, True)
        fields = {"action": "headers", "content_type": "a/b", name: text}
        assert "Nothing was saved" in writer.post(PAGE, fields).text
    s3.put_object_acl(**FILE, ACL="public-read")
    assert send(writer, "patch", OBJECT, {"content_type": "a/b"}).status_code == 403

    assert len(versions(s3)) == 1


def test_file_shows_its_address_while_it_is_public(s3, writer):
    assert "Public address" not in writer.get(PAGE).text
    s3.put_object(Bucket="files", Key="a b?", Body=b"open", ACL="public-read")

    address = writer.get(f"{OBJECT}+b%3F").json()["public_url"]
    assert address in writer.get(f"{PAGE}+b%3F").text
    assert visit("testserver", address.removeprefix("http://testserver")).text == "open"

    block = {"IgnorePublicAcls": True}
    s3.put_public_access_block(Bucket="files", PublicAccessBlockConfiguration=block)
    assert writer.get(f"{OBJECT}+b%3F").json()["public_url"] == ""


def test_teams_shows_quota_and_use(writer):
    assert "No quota" in writer.get("/admin/teams/").text
    users.update_user(users.get_user("blue"), quota=Quota(500, 0))

    assert "Uses 5 B of 500 B" in " ".join(writer.get("/admin/teams/").text.split())
    (team,) = writer.get("/api/teams/").json()["results"]
    assert (team["used_bytes"], team["quota_bytes"]) == (5, 500)


def test_lines_of_an_application_list_its_bucket_and_it_sees_no_other_names(ada):
    page = logged_in(ada).post(APPLICATIONS, SHOP)
    assert "aws s3 ls s3://files/ " in page.text and "rclone lsf rs3gw:files/" in page.text
    shop = client_with(*shown_key(page))
    assert shop.list_objects_v2(Bucket="files", Delimiter="/")["Name"] == "files"
    with pytest.raises(ClientError, match="AccessDenied"):
        shop.list_buckets()

"""What an admin has closed, a team cannot open."""

import pytest

from replication.log.writes import bucket_writes
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role
from rs3gw.s3.accounts import groups_and_policies, memberships, users
from rs3gw.storage.selectors import get_bucket
from tests.helpers.site_visits import visit
from tests.helpers.team_members import logged_in, make_member
from tests.integration.admin_messages import said_after
from tests.integration.rest_requests import send
from tests.integration.s3.iam.iam_clients import iam_of, new_user
from tests.integration.s3.sample_policies import READ, client_of, outcome, policy

PUBLIC = policy("s3:GetObject", "arn:aws:s3:::site/*", Principal="*")
BLOCK = (
    "<PublicAccessBlockConfiguration><RestrictPublicBuckets>true</RestrictPublicBuckets>"
    "</PublicAccessBlockConfiguration>"
)
FORM = "/admin/buckets/setting/?bucket=site&name=public_access_block"


@pytest.fixture(autouse=True)
def ada(node):
    return make_member("ada", blue="owner")


@pytest.fixture
def s3(ada):
    """Ada's key, which has made a public bucket."""
    client = client_of(memberships.user_id_of(ada, "blue"))
    bucket_writes.create_bucket(name="site", owner="blue")
    publish(client)
    assert is_public()
    return client


def publish(s3):
    s3.put_object(Bucket="site", Key="index.html")
    s3.put_bucket_policy(Bucket="site", Policy=PUBLIC)


def is_public():
    return visit("localhost", "/site/index.html").status == 200


def save_block(client, document):
    path = "/api/buckets/site/settings/public_access_block/"
    return send(client, "put", path, {"document": document})


def put_block(s3, **flags):
    return outcome(s3.put_public_access_block, Bucket="site", PublicAccessBlockConfiguration=flags)


def test_only_an_admin_lifts_an_admins_block(ada, s3, admin_client):
    operator = people.make_person(username="olga", role=Role.OPERATOR)
    admin_client.post(FORM, {"restrict_public_buckets": "on"})

    for key in (s3, client_of("blue")):
        assert put_block(key, RestrictPublicBuckets=True, BlockPublicAcls=True) == "ok"
        assert put_block(key, RestrictPublicBuckets=True) == "ok"
        assert put_block(key, BlockPublicAcls=True) == "AccessDenied"
        assert outcome(key.delete_public_access_block, Bucket="site") == "AccessDenied"
    for person in map(logged_in, (ada, operator)):
        refused = save_block(person, "")
        assert refused.status_code == 403
        assert "Keep RestrictPublicBuckets on, or ask an admin" in refused.text
        assert "An admin has set this" in person.get(FORM).text
        person.post(FORM, {"block_public_acls": "on"})
    assert not is_public()

    assert save_block(admin_client, "").status_code == 200
    assert is_public()
    assert [save_block(logged_in(ada), text).status_code for text in (BLOCK, "")] == [200, 200]


def test_block_outlives_the_bucket(s3, admin_client):
    save_block(admin_client, BLOCK)
    s3.delete_object(Bucket="site", Key="index.html")
    s3.delete_bucket(Bucket="site")
    s3.create_bucket(Bucket="site")
    publish(s3)

    assert not is_public()
    save_block(admin_client, "")
    assert is_public()


def test_block_of_an_earlier_release_is_known_by_its_author(s3, admin_user):
    bucket_writes.put_bucket_setting(
        bucket=get_bucket("site"), name="public_access_block", value=BLOCK, author="admin"
    )
    assert put_block(s3, RestrictPublicBuckets=True) == "ok"
    assert put_block(s3, RestrictPublicBuckets=False) == "AccessDenied"


def test_key_of_root_lifts_a_block_in_its_own_bucket(admin_client):
    bucket_writes.create_bucket(name="site")
    assert save_block(admin_client, BLOCK).status_code == 200
    assert put_block(client_of("root"), RestrictPublicBuckets=False) == "ok"


def test_files_of_a_disabled_team_are_closed_to_all(s3):
    for is_enabled, expected in ((False, "AccessDenied"), (True, "ok")):
        users.update_user(users.get_user("blue"), is_enabled=is_enabled)
        assert is_public() is is_enabled
        assert outcome(client_of("root").get_object, Bucket="site", Key="index.html") == expected


def test_website_of_a_disabled_team_is_down(s3, settings):
    settings.RS3GW_WEBSITE_DOMAIN = "web.test"
    redirect = {"RedirectAllRequestsTo": {"HostName": "elsewhere.test"}}
    s3.put_bucket_website(Bucket="site", WebsiteConfiguration=redirect)
    assert visit("site.web.test", "/").status == 301

    users.update_user(users.get_user("blue"), is_enabled=False)

    assert visit("site.web.test", "/").status == 403


def test_iam_keeps_what_an_admin_has_denied_or_disabled():
    iam, denial = iam_of("blue"), {"UserName": "ci", "PolicyName": "stop"}
    user = users.get_user(new_user(iam, "ci")["UserId"])
    users.put_user_policy(user, "stop", policy("s3:*", effect="Deny"))
    assert outcome(iam.delete_user_policy, **denial) == "AccessDenied"
    assert outcome(iam.put_user_policy, **denial, PolicyDocument=READ) == "AccessDenied"

    users.delete_user_policy(user, "stop")
    users.update_user(user, is_enabled=False)
    assert outcome(iam.delete_user, UserName="ci") == "AccessDenied"
    assert outcome(iam.update_user, UserName="ci", NewUserName="old") == "AccessDenied"


@pytest.mark.parametrize("how", ["inline", "attached_policies", "groups"])
def test_member_who_returns_keeps_an_admins_deny(ada, s3, how):
    user = users.get_user(memberships.user_id_of(make_member("bob", blue="reader"), "blue"))
    denial = policy("s3:ListBucket", effect="Deny")
    groups_and_policies.put_policy("stop", denial)
    groups_and_policies.put_group("stop", attached_policies=["stop"])
    if how == "inline":
        users.put_user_policy(user, "stop", denial)
    else:
        users.update_user(user, **{how: ["stop"]})

    for method in ("delete", "put"):
        answer = send(logged_in(ada), method, "/api/teams/blue/members/bob", {"role": "writer"})
        assert answer.status_code < 300

    bob = client_of(user.user_id)
    assert outcome(bob.list_objects, Bucket="site") == "AccessDenied"
    assert outcome(bob.put_object, Bucket="site", Key="new") == "ok"


@pytest.mark.parametrize("is_team_closed", [False, True])
def test_role_for_somebody_who_is_shut_out_gets_a_warning(ada, console, is_team_closed):
    url = "/admin/teams/member/?team=blue&member=ada"
    assert said_after(console, url, {"role": "writer"}).startswith("success")
    closed = "blue" if is_team_closed else memberships.user_id_of(ada, "blue")
    users.update_user(users.get_user(closed), is_enabled=False)
    said = said_after(console, url, {"role": "reader"})
    assert said.startswith("warning: ada has the role") and "no access" in said

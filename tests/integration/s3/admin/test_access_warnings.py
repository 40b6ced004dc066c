"""A key, a permission or a link that does not work is not announced as if it did."""

import html
import json
import re
from datetime import timedelta
from urllib.parse import urlsplit

import pytest
from django.test import RequestFactory
from django.urls import reverse

from rs3gw.common import clock
from rs3gw.s3 import views
from rs3gw.s3.access_check import Attempt, explain_access
from rs3gw.s3.accounts import access_keys, users
from tests.integration.admin_messages import said_after
from tests.integration.rest_requests import send
from tests.integration.s3.in_process import client_of_views

DAY_SECONDS = 86_400
KEYS = "/admin/s3/accesskey/"
DENY = {"Effect": "Deny", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}


@pytest.fixture
def team(node):
    return users.create_user(user_id="blue")


@pytest.fixture
def shop(team):
    return users.create_user(user_id="shop", account_id="blue")


@pytest.fixture
def share(console, bucket, put_object):
    put_object(bucket, "a")

    def post():
        fields = {"action": "share", "lifetime": 7 * DAY_SECONDS}
        return html.unescape(
            console.post("/admin/buckets/object/?bucket=photos&key=a", fields).text
        )

    return post


def status_of_link(page):
    url = urlsplit(re.search('id="shared-link">(.*?)<', page)[1])
    path = f"{url.path}?{url.query}"
    response = views.endpoint(RequestFactory().get(path, RAW_URI=path, HTTP_HOST=url.netloc))
    b"".join(response)
    return response.status_code


def page_of(user_id):
    return f"/admin/access/user/?user={user_id}"


def test_link_outlasts_a_key_that_is_being_replaced(share):
    old, _ = access_keys.create_access_key()
    access_keys.rotate_access_key(old, overlap_seconds=DAY_SECONDS)
    page = share()
    access_keys.set_access_key_expiry(old, clock.utcnow())
    assert status_of_link(page) == 200 and "X-Amz-Expires=604800" in page
    assert "S3 refuses" not in page


def test_link_names_the_end_of_its_key_as_its_own(console, share):
    ends_at = clock.utcnow() + timedelta(hours=1)
    access_keys.create_access_key(ends_at=ends_at)
    wanted = {"key": "a", "expires_seconds": DAY_SECONDS}
    for text in (share(), send(console, "post", "/api/buckets/photos/presign/", wanted).text):
        assert int(re.search(r"X-Amz-Expires=(\d+)", text)[1]) <= 3600


def test_link_that_a_policy_refuses_gets_a_warning(share):
    policy = json.dumps({"Statement": [DENY | {"Principal": "*"}]})
    client_of_views().put_bucket_policy(Bucket="photos", Policy=policy)
    page = share()
    assert status_of_link(page) == 403 and "S3 refuses this link" in page


def test_ended_key_is_not_shown_or_reported_as_enabled(console):
    key, _ = access_keys.create_access_key(ends_at=clock.utcnow())
    said = said_after(console, KEYS, {"action": "enable", "_selected_action": key.pk})
    assert said.startswith("warning:") and "has ended" in said
    assert ">Ended<" in console.get(KEYS).text


def test_user_and_keys_of_a_disabled_team_get_a_warning(console, team, shop):
    key, _ = access_keys.create_access_key(owner="shop")
    users.update_user(team, is_enabled=False)
    for url, fields in (
        (page_of("shop"), {"action": "enable"}),
        (page_of("shop"), {"action": "new-key"}),
        (f"/admin/access/key/?key={key.access_key_id}", {"action": "enable"}),
        (KEYS, {"action": "enable", "_selected_action": key.pk}),
        ("/admin/s3/s3user/", {"action": "enable", "_selected_action": shop.pk}),
    ):
        said = said_after(console, url, fields)
        assert "team blue is disabled" in said and "success" not in said, url
    assert "In use" not in console.get(page_of("shop")).text
    assert said_after(console, page_of("blue"), {"action": "enable"}).startswith("success")
    assert "In use" in console.get(page_of("shop")).text


@pytest.mark.parametrize(
    ("name", "warning"), [("photos", "belongs to the team root"), ("fotos", "no bucket fotos")]
)
def test_permission_for_a_foreign_or_missing_bucket_gets_a_warning(
    console, bucket, shop, name, warning
):
    grant = {"may": "read-only", "bucket": name}
    said = said_after(console, page_of("shop"), grant | {"action": "grant"})
    assert said.startswith("warning: Saved") and warning in said
    new_user = grant | {"display_name": "App", "account": "blue"}
    assert warning in said_after(console, reverse("admin:access-new"), new_user)


def test_permission_that_works_gets_no_warning(console, bucket, shop):
    reader = {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::blue:root"}}
    policy = {"Statement": [reader | {"Action": "s3:*", "Resource": "arn:aws:s3:::photos"}]}
    client_of_views().put_bucket_policy(Bucket="photos", Policy=json.dumps(policy))
    for name in ("photos", ""):
        grant = {"action": "grant", "may": "read-only", "bucket": name}
        assert said_after(console, page_of("shop"), grant).startswith("success")


def test_policy_of_a_team_itself_gets_a_warning(console, bucket, put_object):
    put_object(bucket, "a")
    url = reverse("admin:s3_s3user_change", args=[users.get_user("root").pk])
    fields = {"new_policy_name": "closed", "new_policy": json.dumps({"Statement": [DENY]})}
    said = said_after(console, url, fields)
    read = Attempt(action="GetObject", bucket="photos", key="a", user="root")
    assert explain_access(read).is_allowed
    assert said.startswith("warning: Saved") and "has no effect" in said

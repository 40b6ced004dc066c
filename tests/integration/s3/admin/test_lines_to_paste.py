"""The lines that come with a new key ask only for what the key may do."""

import html
import json
import re

import pytest
from django.urls import reverse

from tests.integration.rest_requests import send
from tests.integration.s3.in_process import client_of_views

HOME = {"StringLike": {"s3:prefix": "my home/root/*"}, "StringEquals": {"s3:delimiter": "/"}}


def allow(action, path, **more):
    return {"Effect": "Allow", "Action": f"s3:{action}", "Resource": f"arn:aws:s3:::{path}", **more}


@pytest.mark.parametrize(
    ("statements", "listings"),
    [
        ([allow("*", "*")], [""]),
        ([allow("ListBucket", "gone"), allow("ListBucket", "photos")], [" s3://photos/"]),
        ([allow("ListBucket", "ph*")], [" s3://photos/"]),
        ([allow("ListBucket", "*"), allow("*", "logs", Effect="Deny")], [" s3://photos/"]),
        (
            [
                allow("ListBucket", "logs", Condition=HOME),
                allow("*", "logs/my home/${aws:userid}/*"),
            ],
            [" 's3://logs/my home/root/'"],
        ),
        ([allow("PutObject", "photos/*")], []),
    ],
)
def test_lines_list_a_place_that_the_policy_allows(console, statements, listings):
    s3 = client_of_views()
    for name in ("logs", "photos"):
        s3.create_bucket(Bucket=name)
    key = {"name": "app", "policy": json.dumps({"Version": "2012-10-17", "Statement": statements})}

    page = console.post(reverse("admin:s3_accesskey_add"), key | {"user": "root"})
    by_rest = send(console, "post", "/api/access-keys/", key).json()["clients"]

    for lines in (html.unescape(page.text), "\n".join(by_rest.values())):
        assert re.findall("aws s3 ls(.*) --endpoint-url", lines) == listings
        assert ("no_check_bucket=true" in lines) == (listings != [""])

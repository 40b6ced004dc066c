"""Sizes, names, documents and prefixes as people type them, by screen, REST and file."""

import json

import pytest

from rs3gw.config import services as config
from rs3gw.config.core.document import BadConfiguration
from rs3gw.s3.accounts import users
from tests.integration.rest_requests import send
from tests.integration.s3.in_process import client_of_views
from tests.integration.teams.team_files import versioned_bucket

SETTINGS, FORM = "/api/buckets/files/settings", "/admin/buckets/setting/?bucket=files&name="
EXPIRY = {
    "ID": "old",
    "Status": "Enabled",
    "Filter": {"Prefix": "logs/*"},
    "Expiration": {"Days": 7},
}
CORS = {"AllowedMethods": ["GET", "PUT"], "AllowedOrigins": ["*"], "MaxAgeSeconds": 5}
REDIRECT = {"Condition": {"KeyPrefixEquals": "a/"}, "Redirect": {"HttpRedirectCode": "302"}}
ADVICE = "Write logs/ instead."


@pytest.fixture(autouse=True)
def files(node):
    return versioned_bucket("files", "root")


def test_form_asks_for_the_unit_that_programs_may_leave_out(admin_client):
    page = admin_client.post("/admin/teams/new/", {"account": "blue", "quota": "500"})
    assert "Add a unit, such as 500 GiB" in page.text
    assert users.find_user("blue") is None

    send(admin_client, "patch", "/api/buckets/files/", {"quota_bytes": "500"})
    assert 'value="500 B"' in admin_client.get(f"{FORM}quota").text


def test_name_with_a_space_gets_a_proposal(admin_client):
    team, proposal = {"account": "Blue Team"}, "Try blue-team"
    assert proposal in admin_client.post("/admin/teams/new/", team).text
    assert proposal in send(admin_client, "post", "/api/teams/", team).text
    with pytest.raises(BadConfiguration, match=proposal):
        config.plan({"users": {"Blue Team": {}}})


@pytest.mark.parametrize(
    ("setting", "read", "field", "items"),
    [
        ("website", "website", "RoutingRules", [REDIRECT]),
        ("cors", "cors", "CORSRules", [CORS]),
        ("lifecycle", "lifecycle_configuration", "Rules", [EXPIRY]),
        ("tagging", "tagging", "TagSet", [{"Key": "a", "Value": "b"}]),
    ],
)
def test_json_of_amazons_tools_is_read_by_rest_and_file(admin_client, setting, read, field, items):
    send(admin_client, "put", f"{SETTINGS}/{setting}/", {"document": json.dumps(items)})

    printed = getattr(client_of_views(), f"get_bucket_{read}")(Bucket="files")
    assert printed[field] == items
    del printed["ResponseMetadata"]
    assert not config.plan({"buckets": {"files": {setting: json.dumps(printed)}}}).changes


def test_bad_json_changes_nothing(admin_client):
    for text in ("[{},]", '[{"a><b": 1}]', "[1]", "[[]]", "[" * 5000, '["\\ud800"]', "{}"):
        answer = send(admin_client, "put", f"{SETTINGS}/website/", {"document": text})
        assert answer.status_code == 400, text
    assert admin_client.get(f"{SETTINGS}/website/").json()["document"] == ""


def test_star_in_a_prefix_is_refused_by_forms_and_a_warning_for_programs(admin_client):
    fields, document = {"rule_id": "old", "start": "logs/*", "days": "9"}, json.dumps([EXPIRY])
    assert ADVICE in admin_client.post(f"{FORM}lifecycle", fields).text
    assert ADVICE in config.plan({"buckets": {"files": {"lifecycle": document}}}).warnings[0]
    assert (
        ADVICE in send(admin_client, "put", f"{SETTINGS}/lifecycle/", {"document": document}).text
    )

    assert admin_client.post(f"{FORM}lifecycle&rule=0", fields).status_code == 302


def test_star_in_the_filter_of_a_rule_gets_a_warning(admin_client, region):
    rule = {"bucket": "files", "region": region.name, "filter": {"and": [{"prefix": "logs/*"}]}}
    assert ADVICE in config.plan({"rules": {"copy": rule}}).warnings[0]
    assert ADVICE in send(admin_client, "post", "/api/rules/", rule | {"name": "copy"}).text

"""What members see of other regions, and the rules that owners make."""

import io
import json
import re
import zipfile

import pytest

from replication.regions.grants import services as grants
from rs3gw.people import services as people
from tests.helpers.mirrors import fail_over
from tests.helpers.team_members import logged_in, make_member
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    VERSIONING,
    mirror,
    repair,
    work,
)

RULE = {"name": "copy", "bucket": "files", "region": EU}


@pytest.fixture
def ada(regions):
    """A function that calls the REST API of a region as an owner of the team alice."""
    with regions[0].entered():
        token = people.make_token(make_member("ada", alice="owner"))[1]
    assert regions[0].put("files") == 200
    return lambda region, *request: region.rest(*request, token=token)


def states(ada, region):
    return {
        one["region"]: one["state"] for one in ada(region, "GET", "buckets/files/copies/").json()
    }


def test_owner_copies_a_bucket_only_to_a_granted_region(regions, ada):
    us, eu = regions
    us.put("files", VERSIONING, {"versioning": ""})
    refusals = [ada(us, "POST", "rules/", {**RULE, "region": name}) for name in (EU, "nowhere")]
    assert (refusals[0].status_code, refusals[0].text) == (403, refusals[1].text)
    with us.entered():
        grants.grant(account="alice", region=EU)
    assert us.put("bobs", account="bob") == eu.put("bobs", account="bob") == 200
    assert ada(us, "POST", "rules/", {**RULE, "bucket": "bobs"}).status_code == 404
    for more in ({"read_through": True}, {"destination_bucket": "bobs"}):
        refused = ada(us, "POST", "rules/", RULE | more)
        assert refused.status_code == 403
        assert "bob" not in refused.text.replace("bobs", "")

    made = ada(us, "POST", "rules/", RULE).json()
    ada(us, "PUT", "buckets/files/object/content/?key=a", 1)
    work(us, eu)

    assert (made["name"], made["region"], eu.get("files/a")) == ("files:copy", EU, "1")
    changed = ada(us, "PUT", "rules/files:copy/", made | {"filter": {"prefix": "b"}})
    assert changed.json()["filter"] == {"prefix": "b"}
    assert ada(us, "POST", "rules/files:copy/pause/").status_code == 403
    with us.entered():
        form = {"name": "more", "region": EU, "start": "c/", "is_enabled": "on"}
        logged_in(make_member("bo", alice="owner")).post("/admin/buckets/rule/?bucket=files", form)
    for name in ("copy", "more"):
        assert ada(us, "DELETE", f"rules/files:{name}/").status_code == 204
    assert us.rules() == {}


def test_member_sees_data_arrive_and_goes_on_after_a_fail_over(regions, ada):
    us, eu = regions
    mirror(us, eu)
    repair(us, eu)
    assert states(ada, us) == {EU: "complete"}
    ada(us, "PUT", "buckets/files/object/content/?key=a", 1)
    link = ada(us, "POST", "buckets/files/presign/", {"key": "a"}).json()
    assert states(ada, us) == {EU: "behind"}
    assert ada(us, "GET", "trace/?bucket=files&key=a").json()["status"] == "PENDING"
    work(us, eu)
    assert states(ada, us) == {EU: "complete"}
    assert ada(us, "DELETE", f"rules/{next(iter(us.rules()))}/").status_code == 403
    assert "files/a" in us.rest("GET", "audit/").text

    with eu.entered():
        fail_over(US, main=EU)

    assert ada(eu, "PUT", "buckets/files/object/content/?key=b", 2).status_code == 201
    again = ada(eu, "POST", "buckets/files/presign/", {"key": "a"}).json()
    assert re.search(r"Credential=\w+", link["url"])[0] in again["url"]


def test_kept_back_objects_stay_hidden_from_a_member_who_had_no_access(regions, ada, settings):
    settings.RS3GW_DELETE_GUARD_COUNT, settings.RS3GW_DELETE_UNDO_PERIOD_SECONDS = 1, 0
    us, eu = regions
    mirror(us, eu)
    resources = ["arn:aws:s3:::files", "arn:aws:s3:::files/*"]
    deny = {"Effect": "Deny", "Principal": "*", "Action": ["s3:GetObject*", "s3:List*"]}
    us.put("files", json.dumps({"Statement": [{**deny, "Resource": resources}]}), {"policy": ""})
    us.put("files/stays")
    for change in (us.put, us.delete):
        for number in range(3):
            change(f"files/secret{number}")
        work(us, eu)
    us.delete("files", {"policy": ""})
    work(us, eu)

    kept = eu.api("GET", "buckets/files/objects/?prefix=secret")["objects"][0]["key"]
    assert ada(eu, "GET", f"buckets/files/object/content/?key={kept}").status_code == 403
    for path in ("objects", "versions"):
        assert "secret" not in ada(eu, "GET", f"buckets/files/{path}/").text
    download = ada(eu, "GET", "buckets/files/object/content/zip/")
    with eu.entered():
        assert zipfile.ZipFile(io.BytesIO(download.getvalue())).namelist() == ["stays"]

"""The API refuses unknown fields by name, and accepts its own responses as requests."""

import json
import re

import pytest

WRONG = "unheard_of"


def send(api, method, path, body):
    return getattr(api, method)(path, json.dumps(body), content_type="application/json")


def test_every_operation_refuses_unknown_field_by_name(api):
    paths = api.get("/api/schema/?format=json").json()["paths"]
    answers = {
        (method, path): send(api, method, re.sub(r"\{\w+\}", "1", path) + "?key=a", {WRONG: 1})
        for path, operations in paths.items()
        for method, operation in operations.items()
        if "application/json" in operation.get("requestBody", {}).get("content", {})
    }
    refused = {
        at
        for at, answer in answers.items()
        if answer.status_code == 400 and WRONG in answer.json().get("fields", {})
    }
    # There is no bucket, rule or person named 1.
    missing = {at for at, answer in answers.items() if answer.status_code == 404}

    assert len(refused) > 30
    assert answers.keys() - refused - missing == set()
    assert all("{" in path for _, path in missing)


def test_unknown_field_error_suggests_closest_match(api):
    answer = send(api, "post", "/api/s3-users/", {"id": "alice"})
    [problem] = answer.json()["fields"]["id"]
    assert answer.status_code == 400
    assert problem.startswith("There is no such field. Did you mean user_id? The fields are ")
    assert [user["user_id"] for user in api.get("/api/s3-users/").json()["results"]] == ["root"]


def test_unknown_field_in_form_data_is_refused(api):
    answer = api.post("/api/s3-users/", {"id": "alice"})
    assert "user_id" in answer.json()["fields"]["id"][0]


@pytest.mark.parametrize(
    ("method", "path"),
    [
        ("put", "/api/regions/eu/"),
        ("patch", "/api/regions/eu/"),
        ("put", "/api/rules/photos-to-eu/"),
        ("patch", "/api/rules/photos-to-eu/"),
        ("put", "/api/buckets/photos/backpressure/"),
        ("put", "/api/buckets/photos/conflict-resolution/"),
        ("put", "/api/buckets/photos/consistency/"),
        ("put", "/api/buckets/photos/delete-guard/"),
        ("patch", "/api/people/olga/"),
        ("patch", "/api/s3-users/alice/"),
        ("put", "/api/alerts/Rs3gwDiskFull/"),
    ],
)
def test_get_response_can_be_sent_back_as_update(api, method, path):
    region = {"name": "eu", "endpoints": ["http://eu:9001"], "pairing_key": "k" * 32}
    rule = {"name": "photos-to-eu", "bucket": "photos", "region": "eu"}
    for place, body in (
        ("buckets", {"name": "photos"}),
        ("regions", region),
        ("rules", rule),
        ("s3-users", {"user_id": "alice"}),
    ):
        assert send(api, "post", f"/api/{place}/", body).status_code == 201, place

    shown = api.get(path).json()
    answer = send(api, method, path, shown)

    assert answer.status_code == 200, answer.json()

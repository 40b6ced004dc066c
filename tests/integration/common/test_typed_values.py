"""REST, files, settings and commands read every size, duration and boolean as the admin does."""

import argparse
import json
import re
from pathlib import Path

import pytest
from django.core.management import get_commands, load_command_class
from drf_spectacular.generators import SchemaGenerator

from replication.models import ReplicationRegion
from rs3gw.common import typed_fields
from rs3gw.common.environment import env
from rs3gw.common.typed_arguments import Number
from rs3gw.config import services
from rs3gw.config.core.document import BadConfiguration, coerce_fields
from tests.helpers.command_lines import CommandFailed, call_rs3gw, management_commands

# Numbers without a unit. The name of any other numeric field must end in its unit.
PLAIN = {
    *("quota_objects", "soft_events", "hard_events", "count", "part_number", "limit", "offset"),
    *("port", "priority", "queue_limit", "compression_level", "files", "lane", "shard", "weight"),
    *("after", "cursor", "keep", "keep_weeks", "keep_months", "disks", "nodes"),
    *("earlier_deletes", "objects"),
}
# For each unit, a text and its number.
SAMPLES = {
    typed_fields.BYTES: ("1,5 GiB", 3 * 2**29),
    typed_fields.RATE: ("100 Mbit/s", 12_500_000),
    typed_fields.SECONDS: ("1 h 30 min", 5400),
    typed_fields.DAYS: ("2 weeks", 14),
    typed_fields.PERCENT: ("10 %", 10),
    typed_fields.AMOUNT: ("5 min", 300),
    None: ("20,000", 20_000),
}


@pytest.fixture(scope="module")
def schema():
    return SchemaGenerator().get_schema(request=None, public=True)


def inputs_of(schema):
    """Yield method, path, name, description and place of every number and boolean of a request."""
    for path, methods in schema["paths"].items():
        for method, call in methods.items():
            fields = [(one["name"], one["schema"], one["in"]) for one in call.get("parameters", [])]
            body = call.get("requestBody", {}).get("content", {}).get("application/json")
            if body:
                component = schema["components"]["schemas"][body["schema"]["$ref"].split("/")[-1]]
                fields += [(*one, "body") for one in component.get("properties", {}).items()]
            for name, field, place in fields:
                is_typed = "anyOf" in field or field.get("type") in ("integer", "number", "boolean")
                if is_typed and place != "path" and not field.get("readOnly"):
                    yield method, path, name, field, place


def test_api_schema_allows_text_for_every_number_with_a_unit(schema):
    numbers = {
        name for *_, name, f, _ in inputs_of(schema) if f.get("type") in ("integer", "number")
    }
    assert numbers == PLAIN
    components = schema["components"]["schemas"]
    assert components["Bucket"]["properties"]["quota_bytes"]["type"] == "integer"
    choices = components["BucketRequest"]["properties"]["quota_bytes"]["anyOf"]
    assert [choice["type"] for choice in choices] == ["integer", "string"]


def test_every_request_field_uses_the_shared_parser(api, bucket, schema):
    ReplicationRegion.objects.create(name="photos", endpoints=["127.0.0.1:9"])
    missed, tried = set(), set()
    for method, path, name, _, place in inputs_of(schema):
        if place == "query" and (method != "get" or name in {*PLAIN, "preview"}):
            continue
        url = re.sub(r"\{\w+\}", "photos", path)
        query, body = (f"?{name}=much", {}) if place == "query" else ("", {name: "much"})
        answer = api.generic(method.upper(), url + query, json.dumps(body), "application/json")
        # No rule, key or person is named photos.
        if answer.status_code != 404:
            tried.add(name)
            if not answer.json().get("fields", {}).get(name, [""])[0].startswith("Write "):
                missed.add((method, path, name))
    assert missed == set()
    assert len(tried) > 50


def test_rest_converts_values_with_units_to_plain_numbers(api, bucket):
    def put(path, body, method="put"):
        url = f"/api/buckets/photos/{path}"
        return getattr(api, method)(url, body, content_type="application/json").json()

    assert put("", {"quota_bytes": "100 GiB"}, "patch")["quota_bytes"] == 100 * 2**30
    assert put("", {"quota_objects": "20.000"}, "patch")["quota_objects"] == 20
    assert put("backpressure/", {"soft_age_seconds": "2m"}) == {"soft_age_seconds": 120}
    assert put("delete-guard/", {"percent": "2,5 %"}) == {"percent": 2.5}
    assert "whole number of days" in put("history/", {"days": "36h"})["fields"]["days"][0]
    ReplicationRegion.objects.create(name="eu", endpoints=["127.0.0.1:9"])
    window = {"days": ["sat"], "from": "00:00", "to": "06:00"}
    form = {
        "name": "out",
        "bucket": "photos",
        "region": "eu",
        "rpo_seconds": "15 min",
        "is_enabled": "On",
        "filter": '{"not": [{"size_min": "1 KiB"}], "tags": {"size_min": "1 KiB"}}',
        "schedule": json.dumps([{**window, "bytes_per_second": "1 MB/s"}]),
    }
    rule = api.post("/api/rules/", form).json()
    assert rule["rpo_seconds"] == 900
    assert rule["filter"] == {"not": [{"size_min": 1024}], "tags": {"size_min": "1 KiB"}}
    assert rule["schedule"] == [{**window, "bytes_per_second": 2**20}]
    listed = [len(api.get(f"/api/rules/?is_enabled={w}").json()["results"]) for w in ("YES", "no")]
    assert listed == [1, 0]


def test_json_error_reports_line_and_column(api, bucket):
    wrong, reason = '{\n  "Id": "a",\n}', "line 2, column 12: remove this trailing comma"
    answers = [
        api.post("/api/buckets/", wrong, content_type="application/json"),
        api.put("/api/s3-policies/p/", {"policy": wrong}, content_type="application/json"),
        api.post("/api/rules/", {"filter": wrong}),
    ]
    assert [(one.status_code, reason in one.text) for one in answers] == [(400, True)] * 3


@pytest.mark.parametrize("kind", services.KINDS, ids=lambda kind: kind.section)
def test_every_configuration_field_accepts_text(kind):
    for name, default in kind.defaults.items():
        if isinstance(default, bool):
            cases = [("True", True), ("TRUE", True), ("yes", True), ("off", False), (0, False)]
        elif isinstance(default, int | float):
            assert typed_fields.unit_of(name) or name in {*PLAIN, "versions"}
            cases = [SAMPLES[typed_fields.unit_of(name)], (7, 7)]
        else:
            cases = [(text, text) for text in ("no", "010", "1 GiB") if isinstance(default, str)]
        for given, value in cases:
            assert coerce_fields({name: given}, kind.defaults) == {name: value}


TYPED = """
users:
  alice: {display_name: no, is_enabled: TRUE, quota_bytes: 1 TB}
buckets:
  photos:
    quota_bytes: 100 GiB
    versioning: Enabled
    history: {days: 2 weeks, delete_older: yes}
    backpressure: {soft_age_seconds: 2 min, hard_events: "50,000"}
    delete_guard: {window_seconds: 1h, percent: 5%, count: 1 000}
bandwidth:
  node:
    schedule: [{days: [sat], from: "00:00", to: "06:00", bytes_per_second: 100 Mbit/s}]
"""
NUMBERS = {
    "TRUE": "true",
    "1 TB": 2**40,
    "100 GiB": 100 * 2**30,
    "2 weeks": 14,
    "yes": "true",
    "2 min": 120,
    '"50,000"': 50_000,
    "1h": 3600,
    "5%": 5,
    "1 000": 1000,
    "100 Mbit/s": 12_500_000,
}


def test_config_plan_treats_value_with_unit_as_equal_to_plain_number(node):
    plain = re.sub("|".join(NUMBERS), lambda found: str(NUMBERS[found[0]]), TYPED)
    assert services.plan_file(TYPED).changes == services.plan_file(plain).changes
    services.apply(services.plan_file(TYPED), secret_of={}.get, author="olga")
    assert services.plan_file(TYPED).changes == services.plan_file(plain).changes == ()
    assert services.export()["users"]["alice"] == {"display_name": "no", "quota_bytes": 2**40}


@pytest.mark.parametrize(
    ("text", "start"),
    [
        ("buckets:\n  abc:\n    quota_bytes: much", "line 3, column 5: bucket abc: quota_bytes"),
        ("buckets:\n  abc:\n    quota: 1", "line 3, column 5: bucket abc: there is no field"),
        ("buckets:\n  abc:\n    history:\n      day: 1", "line 4, column 7: "),
        ("buckets:\n  abc:\n    backpressure:\n      policy: x", "line 4, column 7: "),
        ("buckets:\n  abc:\n    owner: nobody", "line 3, column 5: bucket abc: its owner"),
        ("buckets:\n  abc: {}\n  X: {}", "line 3, column 3: bucket X"),
        ("users:\n  bob:\n    is_enabled: no\n    email: x", "line 4, column 5: user bob"),
        ("users: {}\nnodes: {}", "line 2, column 1: nodes"),
        ("users: {}\nregion: elsewhere", "line 2, column 1: This is the configuration of"),
        ("access_keys:\n  NEWKEY: {}", "line 2, column 3: access key NEWKEY: it is new"),
        (
            "policies:\n  p:\n    policy:\n      Statement:\n        - Effect: allow",
            "line 5, column 11: policy p: Invalid effect: 'allow'.",
        ),
        ('{\n\t"users": {\n\t\t"bob": {"mail": ""}}}', "line 3, column 11: user bob"),
        ("users:\n  bob:\xa0x\n  eve: {}", "line 2, column 7: replace this non-breaking space"),
        ("users:\n\tbob: {}", "line 2, column 1: YAML does not allow a tab"),
        ("users:\n  bob: \x01", "line 2, column 8: "),
    ],
)
def test_configuration_error_reports_line_and_column(node, text, start):
    with pytest.raises(BadConfiguration) as refused:
        services.plan_file(text)
    assert refused.value.message.startswith(start)


def test_configuration_accepts_utf16_and_refuses_cp1252(node, tmp_path, capsys):
    file = tmp_path / "region.yaml"
    text = "users:\r\n  bob: {display_name: Björn}\r\n"
    file.write_bytes(text.encode("utf-16"))
    call_rs3gw("config", "apply", str(file), "--yes")
    assert "Björn" in capsys.readouterr().out
    file.write_bytes(text.encode("cp1252"))
    with pytest.raises(CommandFailed, match="line 2, column 25: this character is not UTF-8"):
        call_rs3gw("config", "plan", str(file))


def options_of(parser):
    for action in parser._actions:
        yield action
        if isinstance(action, argparse._SubParsersAction):
            for step in action.choices.values():
                yield from options_of(step)


def test_every_numeric_command_option_uses_the_shared_parser():
    bare, with_unit = set(), {}
    for name in management_commands():
        parser = load_command_class(get_commands()[name], name).create_parser("rs3gw", name)
        for option in options_of(parser):
            if option.type in (int, float):
                bare.add(option.dest)
            if unit := typed_fields.unit_of(option.dest):
                assert isinstance(option.type, Number), (name, option.dest)
                with_unit[option.dest] = option.type("1 week")
                assert with_unit[option.dest] == unit.number("7d")
    assert bare <= {"verbosity", "base_port", "port", "replication_factor", "disks", "trial_rows"}
    assert {"days": 7}.items() <= with_unit.items()


def test_every_setting_with_a_unit_uses_its_parser():
    readers = {
        typed_fields.BYTES: {"size"},
        typed_fields.RATE: {"size"},
        typed_fields.SECONDS: {"duration", "int"},
        typed_fields.DAYS: {"int"},
        typed_fields.PERCENT: {"int"},
    }
    found = [
        (one, unit) for one in env.recorded_reads() if (unit := typed_fields.unit_of(one.name))
    ]
    assert len(found) > 3
    assert [one.name for one, unit in found if one.kind not in readers[unit]] == []


def test_documented_value_formats_parse_as_described():
    page = (Path(__file__).parents[3] / "docs/reference/values.md").read_text(encoding="utf-8")
    fields = {
        "size": ("bytes", int),
        "rate": ("bytes_per_second", int),
        "duration": ("seconds", int),
        "number": ("count", int),
        "boolean": ("is_enabled", bool),
    }
    for row, (name, kind) in fields.items():
        cells = re.search(rf"^\| {row} \|(.*)\|(.*)\|$", page, re.MULTILINE).groups()
        taken, refused = (re.findall("`(.*?)`", cell) for cell in cells)
        assert len({typed_fields.read(name, text, kind) for text in taken}) == 1
        for text in refused:
            with pytest.raises(typed_fields.UnreadableField):
                typed_fields.read(name, text, kind)

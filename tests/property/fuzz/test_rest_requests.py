"""No REST request causes an internal server error."""

import json
import re

from django.test import Client
from drf_spectacular.generators import SchemaGenerator
from hypothesis import given
from hypothesis import strategies as st

from replication.log.writes import bucket_writes
from replication.regions.connections import region_writes
from replication.regions.rules import rule_writes
from rs3gw.people import services as people
from tests.property.fuzz.mutation import FUZZED, bounded

# They end what the run stands on: the node itself, its session, its admin.
# A backup schedule would create any folder that is named.
LEFT_OUT = re.compile(r"/leave$|/api/people/\{username\}/$|/api/tokens/|/backups/schedule$")
NAMES = ["photos", "far", "out", "node-1", "1", "0", "x", "..", "%00", "9" * 30, "é", "a b", "%FF"]
TEXTS = st.one_of(
    st.sampled_from(
        [
            "", "photos", "far", "out", "0", "-1", "9" * 25, "1e999", "127.0.0.5:9", "null", "a/",
            "http://127.0.0.1:9", "http://[::1", "https://127.0.0.7", "2036-01-01T00:00:00Z",
            "10 MB/s", "2036-01-01", "async", "root", "Mon-Fri 08:00-18:00", "a" * 5000,
            "\u0000", "\ud800", "0001-01-01T00:00:00+23:59", "9999-12-31T23:59:59-23:59",
            "{", "[[", "- a: &x [*x]",
        ]
    ),
    st.text(max_size=6),
)  # fmt: skip
NUMBERS = st.sampled_from([0, 1, -1, 5, 2**31, 2**63 - 1, 2**63, 10**400, 0.5, -1e308, 1e308])
ANYTHING = st.recursive(
    st.one_of(st.none(), st.booleans(), NUMBERS, TEXTS),
    lambda inner: st.one_of(
        st.lists(inner, max_size=3), st.dictionaries(st.text(max_size=4), inner, max_size=3)
    ),
    max_leaves=6,
)


def value_of(schema, components, depth=0):
    """Return values that a schema asks for, and now and then others."""
    if "$ref" in schema:
        return value_of(components[schema["$ref"].rpartition("/")[2]], components, depth)
    options = schema.get("allOf") or schema.get("oneOf") or schema.get("anyOf")
    if options and depth < 6:
        return st.one_of([value_of(option, components, depth + 1) for option in options])
    if "enum" in schema:
        right = st.sampled_from(schema["enum"])
    elif schema.get("type") == "object" and depth < 6:
        fields = schema.get("properties", {})
        required = {n for n in schema.get("required", ()) if n in fields}
        made = {n: value_of(one, components, depth + 1) for n, one in fields.items()}
        right = st.fixed_dictionaries(
            {n: made[n] for n in required}, optional={n: made[n] for n in made if n not in required}
        )
    elif schema.get("type") == "array" and depth < 6:
        right = st.lists(value_of(schema["items"], components, depth + 1), max_size=3)
    else:
        simple = {"string": TEXTS, "boolean": st.booleans(), "integer": NUMBERS, "number": NUMBERS}
        right = simple.get(schema.get("type", ""), ANYTHING)
    return st.integers(0, 15).flatmap(lambda dice: ANYTHING if dice == 0 else right)


def operations():
    """Return method, path, names of parameters and the body's values of every operation."""
    schema = SchemaGenerator().get_schema(request=None, public=True)
    components = schema["components"]["schemas"]
    for path, methods in schema["paths"].items():
        if LEFT_OUT.search(path):
            continue
        for method, operation in methods.items():
            content = operation.get("requestBody", {}).get("content", {})
            asked = content.get("application/json", {}).get("schema")
            queried = [p["name"] for p in operation.get("parameters", ()) if p["in"] == "query"]
            yield method, path, queried, value_of(asked, components) if asked else st.none()


def test_rest_requests_never_cause_internal_error(node):
    bucket_writes.create_bucket(name="photos", owner="root")
    region = region_writes.save_region(
        name="far", endpoints=["127.0.0.5:9"], pairing_key="p" * 40, author="olga"
    )
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    _, token = people.make_token(people.make_person(username="olga", role=people.Role.ADMIN))
    api = Client(headers={"Authorization": f"Token {token}"}, raise_request_exception=True)
    known = list(operations())
    assert len(known) > 100

    @FUZZED
    @given(st.sampled_from(known), st.data())
    def check(operation, data):
        method, path, queried, bodies = operation
        path = re.sub(r"\{\w+\}", lambda _: data.draw(st.sampled_from(NAMES)), path)
        if queried:
            names = data.draw(st.lists(st.sampled_from(queried), max_size=3))
            pairs = [f"{name}={data.draw(st.sampled_from(NAMES))}" for name in names]
            path = f"{path}?{'&'.join(pairs)}"
        text = json.dumps(data.draw(bodies))
        with bounded():
            answer = api.generic(method.upper(), path, text, content_type="application/json")
            if answer.streaming:
                b"".join(answer.streaming_content)
        assert answer.status_code < 500 or answer.status_code == 503, answer.content

    check()

"""A field that form data leaves out keeps its default or its stored value, as with JSON."""

from urllib.parse import urlencode

import pytest
from django.http import QueryDict
from django.test.client import BOUNDARY, MULTIPART_CONTENT, encode_multipart
from drf_spectacular.generators import SchemaGenerator
from rest_framework.serializers import Serializer, empty

from rs3gw.common.rest.api_values import form_values

ENCODINGS = {
    "application/x-www-form-urlencoded": urlencode,
    MULTIPART_CONTENT: lambda values: encode_multipart(BOUNDARY, values),
}


def test_omitted_form_fields_are_treated_as_absent_by_every_endpoint(db):
    generator = SchemaGenerator()
    generator._initialise_endpoints()
    checked = 0
    for path, _, method, view in generator._get_paths_and_endpoints():
        view.schema.method = method
        described = view.schema.get_request_serializer() if method[0] == "P" else None
        serializer = described() if isinstance(described, type) else described
        if isinstance(serializer, Serializer):
            values = form_values(QueryDict("other=1"), serializer)
            fields = [field for field in serializer.fields.values() if not field.read_only]
            assert {field.get_value(values) for field in fields} <= {empty}, path
            checked += 1
    assert checked > 50


@pytest.mark.parametrize("kind", ENCODINGS)
def test_omitted_boolean_form_fields_do_not_become_false(api, bucket, kind):
    def send(method, path, **values):
        answer = api.generic(method, f"/api/{path}/", ENCODINGS[kind](values), kind)
        assert answer.status_code < 300, answer.text
        return answer.json()

    region = {"name": "eu", "endpoints": "127.0.0.1:9"}
    assert send("POST", "regions", **region)["is_enabled"]
    assert send("PUT", "regions/eu", **region, label="Europe")["is_enabled"]
    rule = {"name": "copy", "bucket": "photos", "region": "eu"}
    made = send("POST", "rules", **rule, encryption="yes", filter='{"prefix": "a/"}')
    assert made["is_enabled"] and made["delete_markers"] and made["compression"]
    changed = send("PUT", "rules/copy", **rule, compression="no")
    assert changed["is_enabled"] and changed["encryption"] and not changed["compression"]
    assert changed["filter"] == {"prefix": "a/"}

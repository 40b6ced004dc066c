"""Remote commands use only fields that the REST API's schema declares."""

import pytest
from drf_spectacular.generators import SchemaGenerator

from rs3gw.command_line.operations import OPERATIONS
from tests.helpers.command_lines import described


@pytest.fixture(scope="module")
def schema():
    return SchemaGenerator().get_schema(request=None, public=True)


def fields_of(schema, part):
    """Return the fields of an object, or of the objects in a list, by name."""
    while True:
        if "$ref" in part:
            part = schema["components"]["schemas"][part["$ref"].rpartition("/")[2]]
        elif "items" in part:
            part = part["items"]
        elif "allOf" in part:
            [part] = part["allOf"]
        else:
            return part.get("properties", {})


@pytest.mark.parametrize("operation", OPERATIONS, ids=lambda operation: operation.command)
def test_commands_send_only_fields_in_api_schema(schema, operation):
    call = described(schema, operation)
    taken = {parameter["name"]: parameter["schema"] for parameter in call.get("parameters", [])}
    if "requestBody" in call:
        body = next(iter(call["requestBody"]["content"].values()))
        taken |= fields_of(schema, body["schema"])
    sent = {*f"{operation.needs} {operation.optional} {operation.switches}".split()}
    sent |= {*operation.options().values(), *operation.fixed}
    assert sent <= taken.keys()
    booleans = {name for name in sent if taken[name].get("type") == "boolean"}
    assert booleans - operation.fixed.keys() == set(operation.switches.split())


@pytest.mark.parametrize(
    "operation",
    [operation for operation in OPERATIONS if operation.columns],
    ids=lambda operation: operation.command,
)
def test_tables_show_only_fields_in_api_schema(schema, operation):
    answer = described(schema, operation)["responses"]["200"]["content"]["application/json"]
    fields = fields_of(schema, answer["schema"])
    row = fields_of(schema, fields[operation.rows]) if operation.rows in fields else fields
    for column in operation.columns.split():
        name, _, inner = column.partition(".")
        assert name in row
        if inner and (described_fields := fields_of(schema, row[name])):
            assert inner in described_fields

"""Refuses fields that an operation does not know, so that typing errors are noticed.

The OpenAPI schema says what an operation accepts. Fields of its response are ignored, so that a
client can send back what it received.
"""

import inspect
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from typing import TYPE_CHECKING, Any

from django.http import QueryDict
from rest_framework.exceptions import ValidationError
from rest_framework.serializers import ListSerializer, Serializer

from rs3gw.common.rest.api_values import form_values, parse_text_values

if TYPE_CHECKING:
    from rest_framework.views import APIView  # It imports the parsers, which import this.

# Django's forms send it.
CSRF_FIELD = "csrfmiddlewaretoken"


# For each view and method: the serializer of its request, and the fields of its response.
_Operation = tuple[Serializer[Any] | None, frozenset[str]]
_operations: dict[tuple[type[APIView], str], _Operation] = {}


def validate_body(body: Any, view: APIView) -> Any:
    """Return a body with numbers for text such as `100 GiB`; a form becomes a plain object.

    Raises:
        ValidationError: Such text cannot be read, or a field is unknown; with the likely field.
    """
    name = getattr(view, "action", None) or str(view.request.method).lower()
    key = (type(view), name)
    if key not in _operations:
        _operations[key] = _operation_of(view, name)
    serializer, response_fields = _operations[key]
    if serializer is None or not isinstance(body, Mapping):
        return body
    if problems := dict(_unknown_field_errors(body, serializer, response_fields | {CSRF_FIELD})):
        raise ValidationError(problems)
    values = parse_text_values(body, serializer)
    return form_values(values, serializer) if isinstance(values, QueryDict) else values


def _operation_of(view: APIView, name: str) -> _Operation:
    """Read the schema that `extend_schema` has attached to a method, or else its view."""
    kind: Any = getattr(getattr(view, name), "kwargs", {}).get("schema") or type(view.schema)
    schema = kind()
    schema.view, schema.method = view, str(view.request.method)
    responses = schema.get_response_serializers()
    serializers = map(
        _serializer, responses.values() if isinstance(responses, dict) else [responses]
    )
    response_fields = frozenset(str(name) for one in serializers if one for name in one.fields)
    return _serializer(schema.get_request_serializer()), response_fields


def _serializer(described: Any) -> Serializer[Any] | None:
    """Return a serializer of one value, None if the description has another form."""
    if isinstance(described, ListSerializer):
        described = described.child
    # Create a new instance, without a request context.
    kind = described if inspect.isclass(described) else type(described)
    return kind() if issubclass(kind, Serializer) else None


def _unknown_field_errors(
    body: Mapping[str, Any], serializer: Serializer[Any], ignored: frozenset[str] = frozenset()
) -> Iterator[tuple[str, Any]]:
    fields = serializer.fields
    settable = [name for name, field in fields.items() if not field.read_only]
    for name, value in body.items():
        if name in fields:
            inner = _serializer(getattr(fields[name], "child", fields[name]))
            values = value if isinstance(value, list) else [value]
            problems = [
                dict(_unknown_field_errors(each, inner))
                if inner and isinstance(each, Mapping)
                else {}
                for each in values
            ]
            if any(problems):
                yield name, problems if isinstance(value, list) else problems[0]
        elif name not in ignored:
            yield name, [_unknown_field_message(name, settable)]


def _unknown_field_message(name: str, settable: list[str]) -> str:
    similar = [each for each in settable if name.lower() in each.lower().split("_")]
    similar = similar or get_close_matches(name.lower(), settable, n=1)
    meant = f" Did you mean {similar[0]}?" if similar else ""
    known = f" The fields are {', '.join(settable)}." if settable else ""
    return f"There is no such field.{meant}{known}"

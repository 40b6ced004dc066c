"""Refuses fields that an operation does not know, so that typing errors are noticed.

The OpenAPI description says what an operation accepts. Fields of its answer are ignored, so that a
client can send back what it received.
"""

import inspect
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from typing import TYPE_CHECKING, Any, NamedTuple

from rest_framework.exceptions import ValidationError
from rest_framework.serializers import ListSerializer, Serializer

if TYPE_CHECKING:
    from rest_framework.views import APIView  # It imports the parsers, which import this.

# Django's forms send it.
CSRF_FIELD = "csrfmiddlewaretoken"


class _Operation(NamedTuple):
    takes: Serializer[Any] | None
    answers: frozenset[str]


_operations: dict[tuple[type["APIView"], str], _Operation] = {}


def check(body: Any, view: "APIView") -> None:
    """Raise `ValidationError` for unknown fields, with the field that may be meant."""
    name = getattr(view, "action", None) or str(view.request.method).lower()
    key = (type(view), name)
    if key not in _operations:
        _operations[key] = _operation_of(view, name)
    takes, answers = _operations[key]
    if takes is None or not isinstance(body, Mapping):
        return
    if problems := dict(_problems(body, takes, answers | {CSRF_FIELD})):
        raise ValidationError(problems)


def _operation_of(view: "APIView", name: str) -> _Operation:
    """Read the schema that `extend_schema` has attached to a method, or else its view."""
    described = getattr(getattr(view, name), "kwargs", {}).get("schema")
    kind: Any = described or type(view.schema)
    schema = kind()
    schema.view, schema.method = view, str(view.request.method)
    takes, answers = schema.get_request_serializer(), schema.get_response_serializers()
    answered = answers.values() if isinstance(answers, dict) else [answers]
    shown = [found for each in answered if (found := _serializer(each)) is not None]
    return _Operation(_serializer(takes), frozenset(str(n) for each in shown for n in each.fields))


def _serializer(described: Any) -> Serializer[Any] | None:
    """Return a serializer of one value, None if the description has another form."""
    if isinstance(described, ListSerializer):
        described = described.child
    # Create a new instance, without a request context.
    kind = described if inspect.isclass(described) else type(described)
    return kind() if issubclass(kind, Serializer) else None


def _problems(
    body: Mapping[str, Any], takes: Serializer[Any], let_through: frozenset[str] = frozenset()
) -> Iterator[tuple[str, Any]]:
    fields = takes.fields
    settable = [name for name, field in fields.items() if not field.read_only]
    for name, value in body.items():
        if name in fields:
            inner = _serializer(getattr(fields[name], "child", fields[name]))
            values = value if isinstance(value, list) else [value]
            found = [
                dict(_problems(each, inner)) if inner and isinstance(each, Mapping) else {}
                for each in values
            ]
            if any(found):
                yield name, found if isinstance(value, list) else found[0]
        elif name not in let_through:
            yield name, [_advice(name, settable)]


def _advice(name: str, settable: list[str]) -> str:
    near = [each for each in settable if name.lower() in each.lower().split("_")]
    near = near or get_close_matches(name.lower(), settable, n=1)
    meant = f" Did you mean {near[0]}?" if near else ""
    known = f" The fields are {', '.join(settable)}." if settable else ""
    return f"There is no such field.{meant}{known}"

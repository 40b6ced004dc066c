"""Describes a REST operation once: for validation, the response and the OpenAPI document."""

import dataclasses
import functools
import inspect
from collections.abc import Callable, Mapping
from datetime import datetime
from enum import Enum
from types import NoneType, UnionType
from typing import Any, get_args, get_origin, get_type_hints

from django.http import QueryDict
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from rs3gw.common.rest.api_values import parse_text_values

Serializer = serializers.Serializer[Any]
ModelSerializer = serializers.ModelSerializer[Any]
Data = dict[str, Any]
_FIELDS: dict[type, Any] = {
    str: serializers.CharField,
    int: serializers.IntegerField,
    float: serializers.FloatField,
    bool: serializers.BooleanField,
    datetime: serializers.DateTimeField,
}


def operation(
    name: str | None = None,
    *,
    body: type[Serializer] | None = None,
    query: type[Serializer] | None = None,
    answer: type[Serializer] | None = None,
    status: int = 200,
) -> Callable[[Callable[..., Any]], Callable[..., Response]]:
    """Decorate a method of a view; `name` is its operation id.

    The method gets the validated `body` or `query` after the request. It returns the value that
    `answer` serializes, or a finished `Response`.
    """
    request_serializer = body or query
    describe = extend_schema(
        operation_id=name,
        request=body,
        parameters=[query] if query else None,
        responses={status: answer},
    )

    def decorate(method: Callable[..., Any]) -> Callable[..., Response]:
        @functools.wraps(method)
        def respond(view: object, request: Request, **path: Any) -> Response:
            if request_serializer is None:
                result = method(view, request, **path)
            else:
                # The parsers have read the values of a body.
                given = (
                    _request_body(request)
                    if body
                    else parse_text_values(request.query_params, request_serializer())
                )
                form = request_serializer(data=given)
                form.is_valid(raise_exception=True)
                result = method(view, request, dict(form.validated_data), **path)
            if isinstance(result, Response):
                return result
            return Response(answer(result).data if answer else None, status)

        return describe(respond)  # type: ignore[no-any-return,unused-ignore]

    return decorate


def _request_body(request: Request) -> Any:
    """Return the body. An empty form reaches no parser, and must not look like unticked boxes."""
    return {} if isinstance(request.data, QueryDict) and not request.data else request.data


def serializer_of(kind: type, name: str = "", /, **help_texts: str) -> type[Serializer]:
    """Return a serializer for responses that has the fields of a dataclass.

    A nested dataclass gets the serializer of an earlier call, or else one with its own name.
    """
    hints = get_type_hints(kind)
    fields = {
        field.name: _field_from_type_hint(
            hints[field.name], help_text=help_texts.pop(field.name, None)
        )
        for field in dataclasses.fields(kind)
    }
    assert not help_texts, f"{kind.__name__} has no fields {list(help_texts)}"
    summary = (inspect.getdoc(kind) or "").partition("\n")[0]
    # A dataclass without a docstring has its signature as one.
    fields["__doc__"] = "" if summary.startswith(f"{kind.__name__}(") else summary
    serializer = _FIELDS[kind] = type(f"{name or kind.__name__}Serializer", (Serializer,), fields)
    return serializer


def _field_from_type_hint(hint: Any, **options: Any) -> Any:
    origin, inner = get_origin(hint), get_args(hint)
    if origin is UnionType:
        (hint,) = set(inner) - {NoneType}
        return _field_from_type_hint(hint, allow_null=True, **options)
    if origin and issubclass(origin, Mapping):
        return serializers.DictField(child=_field_from_type_hint(inner[1]), **options)
    if origin:
        return serializers.ListField(child=_field_from_type_hint(inner[0]), **options)
    if hint in (Any, object):
        options["allow_null"] = True
        return serializers.JSONField(**options)
    if issubclass(hint, Enum):
        return serializers.ChoiceField(choices=[member.value for member in hint], **options)
    return (_FIELDS.get(hint) or serializer_of(hint))(**options)

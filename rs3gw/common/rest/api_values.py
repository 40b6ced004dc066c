"""Turns text such as `100 GiB` or `yes` in a REST request into the value that its field takes."""

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from django.http import QueryDict
from rest_framework import serializers
from rest_framework.exceptions import ValidationError

from rs3gw.common import typed_fields
from rs3gw.common.json_text import NotJson, read_json
from rs3gw.common.typed_fields import UnreadableField

_KINDS = {
    serializers.BooleanField: bool,
    serializers.IntegerField: int,
    serializers.FloatField: float,
}


def parse_text_values(data: Any, serializer: serializers.Serializer[Any]) -> Any:
    """Return a body or query with its numbers and booleans parsed; raise `ValidationError`."""
    if not isinstance(data, dict):
        return data
    result, is_form = data.copy(), isinstance(data, QueryDict)
    problems: dict[str, Any] = {}
    for name, field in serializer.fields.items():
        if name not in data or field.read_only:
            continue
        try:
            value = _parse_value(name, field, data[name], is_form=is_form)
        except UnreadableField as error:
            problems[name] = [error.reason if error.path == (name,) else str(error)]
        except NotJson as error:
            problems[name] = [f"This is not valid JSON: {error}."]
        except RecursionError:
            problems[name] = ["The JSON is nested too deeply."]
        else:
            # A form may have several values of a name; assigning keeps only one.
            if value is not data[name]:
                result[name] = value
    if problems:
        raise ValidationError(problems)
    return result


def form_values(form: QueryDict, serializer: serializers.Serializer[Any]) -> dict[str, Any]:
    """Return the fields that a form has, as a JSON body would have them.

    Given the form itself, REST framework reads an omitted boolean as an unticked check box.
    """
    values = {
        name: field.get_value(form) for name, field in serializer.fields.items() if name in form
    }
    return {name: value for name, value in values.items() if value is not serializers.empty}


def _parse_value(name: str, field: Any, given: Any, *, is_form: bool) -> Any:
    if isinstance(field, serializers.JSONField):
        if is_form and isinstance(given, str) and given:
            return json.dumps(typed_fields.parse_nested_numbers(name, read_json(given)))
        return typed_fields.parse_nested_numbers(name, given)
    if isinstance(field, serializers.Serializer) and isinstance(given, Mapping):
        return parse_text_values(given, field)
    kind = next((kind for base, kind in _KINDS.items() if isinstance(field, base)), None)
    if kind is None or not isinstance(given, str) or not given.strip():
        return given
    # What REST framework reads keeps its meaning: `null`, and `20.000` as twenty.
    with suppress(ValidationError):
        return field.to_internal_value(given)
    return typed_fields.read(name, given, kind)

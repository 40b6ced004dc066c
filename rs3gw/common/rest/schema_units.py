"""Makes the OpenAPI description say that requests take `100 GiB` where responses have a number."""

from collections.abc import Iterator
from typing import Any

from rs3gw.common.typed_fields import unit_of

Schema = dict[str, Any]
_NUMBER_KEYWORDS = ("type", "format", "minimum", "maximum", "nullable")
_PREFIX = "#/components/schemas/"


def allow_text(result: Schema, **_: Any) -> Schema:
    """Let the sizes, rates and durations of requests be strings; a hook of drf-spectacular.

    A component that responses use too stays as it is, and requests get a copy of it.
    """
    components = result["components"]["schemas"]
    operations = [one for methods in result["paths"].values() for one in methods.values()]
    in_responses = set(
        _referenced_components([[one["responses"] for one in operations], components])
    )
    for operation in operations:
        for parameter in operation.get("parameters", []):
            parameter["schema"] = _widen_to_string(parameter["name"], parameter["schema"])
        for body in operation.get("requestBody", {}).get("content", {}).values():
            name = body["schema"].get("$ref", "").removeprefix(_PREFIX)
            fields = components.get(name, {}).get("properties", {})
            widened = {key: _widen_to_string(key, field) for key, field in fields.items()}
            if widened != fields:
                own_name = f"{name}Request" if name in in_responses else name
                components[own_name] = {**components[name], "properties": widened}
                body["schema"] = {"$ref": _PREFIX + own_name}
    return result


def _widen_to_string(name: str, field: Schema) -> Schema:
    unit = unit_of(name)
    if unit is None or field.get("readOnly") or field.get("type") not in ("integer", "number"):
        return field
    number = {key: value for key, value in field.items() if key in _NUMBER_KEYWORDS}
    text = {"type": "string", "example": unit.example}
    rest = {key: value for key, value in field.items() if key not in _NUMBER_KEYWORDS}
    return {**rest, "anyOf": [number, text]}


def _referenced_components(part: Any) -> Iterator[str]:
    if isinstance(part, dict):
        if "$ref" in part:
            yield part["$ref"].removeprefix(_PREFIX)
        part = list(part.values())
    if isinstance(part, list):
        for inner in part:
            yield from _referenced_components(inner)

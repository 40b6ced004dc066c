"""Parsers of request bodies: JSON within bounds, and forms. They refuse unknown fields."""

import math
import re
from collections.abc import Mapping
from typing import Any

from rest_framework.exceptions import ParseError
from rest_framework.parsers import BaseParser, FormParser, JSONParser, MultiPartParser

from rs3gw.console.api import known_fields

DEPTH_MAX = 40
# What every database here can store.
NUMBER_MAX = 2**63 - 1
_UNSTORABLE = re.compile("[\x00\ud800-\udfff]")
_TOO_DEEP = f"The JSON is nested deeper than {DEPTH_MAX} levels."


class _KnownFields(BaseParser):
    def parse(
        self,
        stream: Any,
        media_type: str | None = None,
        parser_context: Mapping[str, Any] | None = None,
    ) -> Any:
        value = super().parse(stream, media_type, parser_context)
        if parser_context:
            known_fields.check(getattr(value, "data", value), parser_context["view"])
        return value


class BoundedJsonParser(_KnownFields, JSONParser):
    """Refuses JSON that no database column can hold.

    That is deep nesting, large numbers, and texts with a NUL or an incomplete character.
    """

    def parse(
        self,
        stream: Any,
        media_type: str | None = None,
        parser_context: Mapping[str, Any] | None = None,
    ) -> Any:
        try:
            value = super().parse(stream, media_type, parser_context)
        except RecursionError:
            raise ParseError(_TOO_DEEP) from None
        if problem := problem_of(value):
            raise ParseError(problem)
        return value


class KnownFormParser(_KnownFields, FormParser):
    """Parses URL-encoded forms."""


class KnownMultiPartParser(_KnownFields, MultiPartParser):
    """Parses multipart forms."""


def problem_of(value: Any) -> str:
    """Return why a JSON value is refused, "" if it is not."""
    level = [value]
    for _ in range(DEPTH_MAX + 1):
        problem = next(filter(None, map(_problem_of_one, level)), "")
        if problem or not level:
            return problem
        level = [inner for outer in level for inner in _children(outer)]
    return _TOO_DEEP


def _children(value: Any) -> list[Any]:
    if isinstance(value, dict):
        return [*value, *value.values()]
    return value if isinstance(value, list) else []


def _problem_of_one(value: Any) -> str:
    if isinstance(value, str) and _UNSTORABLE.search(value):
        return "A string contains a NUL or an incomplete character."
    is_number = isinstance(value, int | float)
    if is_number and (abs(value) > NUMBER_MAX or math.isnan(value)):
        return f"A number is larger than {NUMBER_MAX}."
    return ""

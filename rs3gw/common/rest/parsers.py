"""Parsers of request bodies: JSON within bounds, and forms. They refuse unknown fields."""

import math
import re
from collections.abc import Mapping
from typing import Any

from rest_framework.exceptions import ParseError
from rest_framework.parsers import BaseParser, DataAndFiles, FormParser, JSONParser, MultiPartParser
from rest_framework.utils.json import strict_constant

from rs3gw.common.json_text import read_json
from rs3gw.common.rest import known_fields
from rs3gw.common.text_files import decode_text, encoding_problem

DEPTH_MAX = 40
# The largest integer that every supported database can store.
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
        if not parser_context:
            return value
        if isinstance(value, DataAndFiles):
            return DataAndFiles(
                known_fields.validate_body(value.data, parser_context["view"]), value.files
            )
        return known_fields.validate_body(value, parser_context["view"])


class _JsonParser(JSONParser):
    """Names the line and column of a mistake, and takes a file with a byte order mark."""

    def parse(
        self,
        stream: Any,
        media_type: str | None = None,
        parser_context: Mapping[str, Any] | None = None,
    ) -> Any:
        data, charset = stream.read(), (parser_context or {}).get("encoding", "utf-8")
        try:
            text = decode_text(data) if charset.lower() == "utf-8" else data.decode(charset)
            return read_json(text, parse_constant=strict_constant)
        except UnicodeDecodeError as error:
            raise ParseError(f"The body is not valid JSON: {encoding_problem(error)}.") from None
        except (ValueError, LookupError) as error:
            raise ParseError(f"The body is not valid JSON: {error}.") from None


class BoundedJsonParser(_KnownFields, _JsonParser):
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
        if problem := json_problem(value):
            raise ParseError(problem)
        return value


class KnownFormParser(_KnownFields, FormParser):
    """Parses URL-encoded forms."""


class KnownMultiPartParser(_KnownFields, MultiPartParser):
    """Parses multipart forms."""


def json_problem(value: Any) -> str:
    """Return why a JSON value is refused, "" if it is not."""
    level = [value]
    for _ in range(DEPTH_MAX + 1):
        problem = next(filter(None, map(_scalar_problem, level)), "")
        if problem or not level:
            return problem
        level = [inner for outer in level for inner in _children(outer)]
    return _TOO_DEEP


def _children(value: Any) -> list[Any]:
    if isinstance(value, dict):
        return [*value, *value.values()]
    return value if isinstance(value, list) else []


def _scalar_problem(value: Any) -> str:
    if isinstance(value, str) and _UNSTORABLE.search(value):
        return "A string contains a NUL or an incomplete character."
    is_number = isinstance(value, int | float)
    if is_number and (abs(value) > NUMBER_MAX or math.isnan(value)):
        return f"A number is larger than {NUMBER_MAX}."
    return ""

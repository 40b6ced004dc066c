"""How requests and responses are written on the wire: JSON, a query string, text or bytes."""

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, cast, get_type_hints
from urllib.parse import urlencode

from django.core.serializers.json import DjangoJSONEncoder

from cluster.core.membership import MalformedMessage
from rs3gw.common import json_codec

JSON_TYPE = "application/json"
# Errors that a parser raises on malformed input.
PARSE_ERRORS = (
    MalformedMessage,
    ValueError,
    TypeError,
    LookupError,
    AttributeError,
    OverflowError,
    RecursionError,
)
_NUMBER = re.compile(r"[0-9]{1,19}")
_NUMBER_MAX = 2**63 - 1


@dataclass(frozen=True, slots=True)
class Format[T]:
    """A body. `decode` raises one of `PARSE_ERRORS` if it cannot read the bytes."""

    encode: Callable[[T], bytes]
    decode: Callable[[bytes], T]
    content_type: str = JSON_TYPE

    def converted[U](self, parse: Callable[[T], U], dump: Callable[[U], T]) -> Format[U]:
        """Return the same bytes as a format of another type, such as a dataclass."""
        return Format(
            lambda value: self.encode(dump(value)),
            lambda data: parse(self.decode(data)),
            self.content_type,
        )


@dataclass(frozen=True, slots=True)
class Query[T]:
    """A request without a body, whose fields are in the query string."""

    encode: Callable[[T], str]
    decode: Callable[[Mapping[str, Any]], T]


def json_of[T](shape: type[T], *, is_compact: bool = False) -> Format[T]:
    """Return JSON of a shape, usually a `TypedDict`; see `json_codec`."""
    json_codec.check_shape(shape)
    check = partial(json_codec.decode, shape)
    encoder = DjangoJSONEncoder(separators=(",", ":") if is_compact else None)
    return Format(lambda value: encoder.encode(value).encode(), lambda d: check(json.loads(d)))


def query_of[T](shape: type[T]) -> Query[T]:
    """Return the query string of a `TypedDict` of `str` and `int`. A bad number is left out."""
    hints = get_type_hints(shape)

    def decode(query: Mapping[str, Any]) -> T:
        fields = {}
        for name in hints.keys() & query.keys():
            if hints[name] is str:
                fields[name] = query[name]
            elif _NUMBER.fullmatch(query[name]):
                fields[name] = min(int(query[name]), _NUMBER_MAX)
        return json_codec.decode(shape, fields)

    return Query(lambda fields: urlencode(cast("Mapping[str, object]", fields)), decode)


def bytes_of(content_type: str) -> Format[bytes]:
    return Format(bytes, bytes, content_type)


def text_of(content_type: str = "text/plain") -> Format[str]:
    return Format(str.encode, lambda data: data.decode(errors="replace"), content_type)


def constant(data: bytes, content_type: str = "text/plain") -> Format[None]:
    """Return a body that carries no information, and that its receiver does not read."""
    return Format(lambda _: data, lambda _: None, content_type)


EMPTY = constant(b"")
ACKNOWLEDGED = constant(b"{}", JSON_TYPE)
# For messages that have a parser of their own.
JSON_OBJECT: Format[dict[str, Any]] = json_of(dict[str, Any])

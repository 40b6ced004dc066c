"""Prints any response at a terminal: chosen fields, with plain labels and units.

The ending of a field's name decides its unit. Pipes get the released formats of `printing`.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from rs3gw.command_line.printing import field_at, format_cell
from rs3gw.common import terminal
from rs3gw.common.units import format_bytes, format_duration, format_rate

TIME = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)")
_TIME_ENDINGS = ("at", "since", "until", "seen", "oldest", "newest")
_IMPLIED = re.compile(r"^is_|_(bytes_per_second|bytes|seconds|percent|at)$")
_LABELS = {
    "access_key_id": "access key",
    "account_id": "account",
    "bytes_per_second": "limit",
    "last_error": "problem",
    "node_id": "node",
    "object_count": "objects",
    "percent": "done",
    "seconds_left": "time left",
    "user_id": "user",
    "version_count": "versions",
}


def label(field: str) -> str:
    """Return the label of a field, which is written `name`, `outer.name` or `label=name`."""
    own, _, path = field.rpartition("=")
    name = path.rpartition(".")[2]
    return (own or _LABELS.get(name) or _IMPLIED.sub("", name)).replace("_", " ")


def cell(name: str, value: Any) -> str:
    """Return the value of a field as one line with its unit."""
    if isinstance(value, str) and name.endswith(_TIME_ENDINGS) and TIME.fullmatch(value):
        value = datetime.fromisoformat(value)
    match value:
        case datetime():
            return f"{value.astimezone(UTC):%Y-%m-%d %H:%M} UTC"
        case int() | float() if not isinstance(value, bool):
            return _amount(name, value)
        case Mapping() if value:
            parts = (f"{label(key)} {cell(key, inner)}" for key, inner in value.items())
            return format_cell(", ".join(parts))
        case list() | tuple():
            cells = [cell(name, one) for one in value]
            return format_cell((" " if all(c.endswith(".") for c in cells) else ", ").join(cells))
        case _:
            return format_cell(value)


def _amount(name: str, number: float) -> str:
    if name.endswith("bytes_per_second"):
        return format_rate(number) if number else terminal.EMPTY
    if name.endswith("bytes"):
        return format_bytes(number)
    if "seconds" in name:
        return format_duration(number) if number else "0 s"
    if name.endswith("percent"):
        return f"{number:.0f} %"
    is_typed_again = name.endswith(("id", "number", "port", "files", "after"))
    return str(number) if is_typed_again else f"{round(number, 2):,}".removesuffix(".0")


def table(rows: Iterable[Mapping[str, Any]], fields: Sequence[str]) -> Iterator[str]:
    cells = ([cell(field, _value(row, field)) for field in fields] for row in rows)
    return terminal.table([format_cell(label(field).upper()) for field in fields], cells)


def details(response: Any, fields: Sequence[str] = ()) -> Iterator[str]:
    """Yield the fields that have a value, all unless some are chosen; nested ones come last."""
    if _is_table(response):
        yield from table(response, fields or list(response[0]))
        return
    if not isinstance(response, Mapping):
        yield cell("", response)
        return
    values = {field: _value(response, field) for field in fields} or response
    nested = {f: v for f, v in values.items() if _is_table(v) or isinstance(v, Mapping)}
    plain = [(_title(f), cell(f, v)) for f, v in values.items() if f not in nested]
    yield from terminal.aligned([pair for pair in plain if pair[1] != terminal.EMPTY])
    for field, value in nested.items():
        if lines := list(details(value)):
            yield from ("", f"{_title(field)}:")
            yield from lines if _is_table(value) else (f"  {line}".rstrip() for line in lines)


def _title(field: str) -> str:
    text = format_cell(label(field))
    return text[:1].upper() + text[1:]


def _value(row: Mapping[str, Any], field: str) -> Any:
    return field_at(row, field.rpartition("=")[2])


def _is_table(value: Any) -> bool:
    return isinstance(value, list | tuple) and bool(value) and isinstance(value[0], Mapping)

"""The form field in which a rule's filter is written: as a list of conditions, or as JSON.

The page contains both editors and a switch that selects one, so it works without scripts. Scripts
add lines and keep the editors in sync.
"""

import json
from collections.abc import Mapping
from typing import Any

from django import forms
from django.core.exceptions import ValidationError
from django.template.loader import render_to_string
from django.utils.datastructures import MultiValueDict
from django.utils.safestring import SafeString

from replication.core.filters import ReplicationFilter
from replication.regions.core.conditions import (
    SUBJECT_LABELS,
    BadCondition,
    Condition,
    Conditions,
    Subject,
    conditions_of,
    filter_of,
)

TEXT_CHARS_MAX = 100_000
TEMPLATE = "replication/filter.html"
LINES_TEMPLATE = "replication/_filter_lines.html"
JSON_TEMPLATE = "replication/_filter_json.html"


class FilterWidget(forms.Widget):
    """Lines of conditions, a text of JSON, and the switch between them."""

    def value_from_datadict(
        self, data: Mapping[str, Any], files: Any, name: str
    ) -> dict[str, Any] | str | None:
        """Return the JSON text or the posted lines, whichever editor is selected."""
        if data.get(f"{name}-form") != "lines" or not isinstance(data, MultiValueDict):
            return data.get(name)
        columns = (data.getlist(f"{name}-{part}") for part in ("subject", "is", "text"))
        return {
            "is_any": data.get(f"{name}-join") == "any",
            "lines": [line for line in zip(*columns, strict=False) if line[2].strip()],
        }

    def value_omitted_from_data(self, data: Mapping[str, Any], files: Any, name: str) -> bool:
        return name not in data and f"{name}-form" not in data

    def id_for_label(self, id_: str | None) -> str:
        """Return nothing: a group of fields has no single one to be labelled."""
        return ""

    def render(
        self, name: str, value: Any, attrs: dict[str, Any] | None = None, renderer: Any = None
    ) -> SafeString:
        """Return the field; what was posted and cannot be read is shown as it was written."""
        context = {"name": name, "id": (attrs or {}).get("id", name), **shown(value)}
        return SafeString(render_to_string(TEMPLATE, context))


def shown(value: Any) -> dict[str, Any]:
    """Return the context of both editors for posted lines, posted text or a stored filter."""
    if isinstance(value, dict) and "lines" in value:
        lines = [_line(*line) for line in value["lines"]]
        return _page(lines, is_any=value["is_any"], text=_as_text(value), is_listed=True)
    text = value if isinstance(value, str) else json.dumps(value or {}, ensure_ascii=False)
    try:
        listed = conditions_of(ReplicationFilter.from_json(json.loads(text or "{}")))
    except (ValueError, TypeError, AttributeError, RecursionError):
        listed = None
    if listed is None:
        return _page([], is_any=False, text=text, is_listed=False) | {"is_readable": False}
    lines = [
        _line(item.subject, "not" if item.is_negated else "is", item.text) for item in listed.items
    ]
    return _page(lines, is_any=listed.is_any, text=text, is_listed=not isinstance(value, str))


def _page(
    lines: list[dict[str, Any]], *, is_any: bool, text: str, is_listed: bool
) -> dict[str, Any]:
    blank = _line(Subject.KEY, "is", "")
    return {
        "lines": [*lines, blank],
        "blank": blank,
        "is_any": is_any,
        "text": text,
        "is_listed": is_listed,
        "is_readable": True,
        "subjects": [(subject.value, label) for subject, label in SUBJECT_LABELS.items()],
    }


def _line(subject: str, sign: str, text: str) -> dict[str, Any]:
    return {"subject": str(subject), "is_negated": sign == "not", "text": text}


def _as_text(value: Mapping[str, Any]) -> str:
    try:
        return json.dumps(read_lines(value).to_json(), ensure_ascii=False)
    except BadCondition:
        return "{}"


def read_lines(value: Mapping[str, Any]) -> ReplicationFilter:
    """Return the filter that posted lines mean.

    Raises:
        BadCondition: One of them cannot be read.
    """
    items = []
    for subject, sign, text in value["lines"]:
        if subject not in SUBJECT_LABELS:
            raise BadCondition(f"There is no condition on {subject[:40]!r}.")
        items.append(Condition(Subject(subject), text, is_negated=sign == "not"))
    return filter_of(Conditions(tuple(items), is_any=value["is_any"]))


class FilterField(forms.Field):
    """A filter; its value is the JSON object that a rule keeps."""

    widget = FilterWidget

    def clean(self, value: Any) -> dict[str, Any]:
        """Return the filter as JSON, an empty object for all objects."""
        try:
            if isinstance(value, dict) and "lines" in value:
                return read_lines(value).to_json()
            if isinstance(value, str) and len(value) > TEXT_CHARS_MAX:
                raise ValueError("it is too long")
            if isinstance(value, str) and "\\u0000" in value:
                raise ValueError("it contains a NUL character")
            given = json.loads(value or "{}") if isinstance(value, str) else value or {}
            return ReplicationFilter.from_json(given).to_json()
        except BadCondition as error:
            raise ValidationError(str(error)) from None
        except json.JSONDecodeError as error:
            raise ValidationError(f"This is not valid JSON: {error}.") from None
        except (ValueError, TypeError, AttributeError, RecursionError) as error:
            raise ValidationError(f"This filter is invalid: {error}.") from None

    def has_changed(self, initial: Any, data: Any) -> bool:
        try:
            return self.clean(data) != self.clean(initial)
        except ValidationError:
            return True

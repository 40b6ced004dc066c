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
from replication.regions.rules.core.filter_conditions import (
    SUBJECT_LABELS,
    SUBJECT_VERBS,
    BadCondition,
    Condition,
    Conditions,
    Subject,
    conditions_from_filter,
    filter_from_conditions,
)
from rs3gw.common.json_text import NotJson, read_json
from rs3gw.common.typed_fields import parse_nested_numbers

TEXT_CHARS_MAX = 100_000


class FilterWidget(forms.Widget):
    """Lines of conditions, a text of JSON, and the switch between them."""

    def value_from_datadict(
        self, data: Mapping[str, Any], files: Any, name: str
    ) -> Conditions | str | None:
        """Return the JSON text or the posted lines, whichever editor is selected."""
        if data.get(f"{name}-form") != "lines" or not isinstance(data, MultiValueDict):
            return data.get(name)
        columns = (data.getlist(f"{name}-{part}") for part in ("subject", "is", "text"))
        lines = tuple(
            Condition(subject, text, is_negated=sign == "not")
            for subject, sign, text in zip(*columns, strict=False)
            if text.strip()
        )
        return Conditions(lines, is_any=data.get(f"{name}-join") == "any")

    def value_omitted_from_data(self, data: Mapping[str, Any], files: Any, name: str) -> bool:
        return name not in data and f"{name}-form" not in data

    def id_for_label(self, id_: str | None) -> str:
        """Return nothing: a group of fields has no single one to be labelled."""
        return ""

    def render(
        self, name: str, value: Any, attrs: dict[str, Any] | None = None, renderer: Any = None
    ) -> SafeString:
        """Render the field; invalid input is shown as it was posted."""
        context = {"name": name, "id": (attrs or {}).get("id", name), **editors_context(value)}
        return SafeString(render_to_string("replication/filter.html", context))


def editors_context(value: Any) -> dict[str, Any]:
    """Return the context of both editors for posted lines, posted text or a stored filter."""
    if isinstance(value, Conditions):
        listed: Conditions | None = value
        text = _conditions_to_json(value)
    else:
        text = value if isinstance(value, str) else json.dumps(value or {}, ensure_ascii=False)
        listed = _parse_conditions(text)
    blank = Condition(Subject.KEY, "")
    return {
        "lines": [*(listed.items if listed else ()), blank],
        "blank": blank,
        "is_any": listed is not None and listed.is_any,
        "text": text,
        "is_listed": listed is not None and not isinstance(value, str),
        "is_readable": listed is not None,
        "known_subjects": list(SUBJECT_LABELS),
        "subjects": [(one, label, *SUBJECT_VERBS[one]) for one, label in SUBJECT_LABELS.items()],
    }


def _parse_conditions(text: str) -> Conditions | None:
    try:
        return conditions_from_filter(
            ReplicationFilter.from_json(parse_nested_numbers("filter", read_json(text or "{}")))
        )
    except ValueError, TypeError, AttributeError, RecursionError:
        return None


def _conditions_to_json(lines: Conditions) -> str:
    try:
        return json.dumps(filter_from_conditions(lines).to_json(), ensure_ascii=False)
    except BadCondition:
        return "{}"


def _filter_without_stars(lines: Conditions) -> ReplicationFilter:
    chosen = filter_from_conditions(lines)
    if warnings := chosen.warnings():
        raise BadCondition(f"{warnings[0]} For a real star, write the filter as JSON.")
    return chosen


class FilterField(forms.Field):
    """A filter; its value is the JSON object that a rule keeps."""

    widget = FilterWidget

    def clean(self, value: Any) -> dict[str, Any]:
        """Return the filter as JSON, an empty object for all objects."""
        try:
            if isinstance(value, Conditions):
                return _filter_without_stars(value).to_json()
            if isinstance(value, str) and len(value) > TEXT_CHARS_MAX:
                raise ValueError("it is too long")
            if isinstance(value, str) and "\\u0000" in value:
                raise ValueError("it contains a NUL character")
            given = read_json(value or "{}") if isinstance(value, str) else value or {}
            return ReplicationFilter.from_json(parse_nested_numbers("filter", given)).to_json()
        except BadCondition as error:
            raise ValidationError(str(error)) from None
        except NotJson as error:
            raise ValidationError(f"This is not valid JSON: {error}.") from None
        except (ValueError, TypeError, AttributeError, RecursionError) as error:
            raise ValidationError(f"This filter is invalid: {error}.") from None

    def has_changed(self, initial: Any, data: Any) -> bool:
        try:
            return self.clean(data) != self.clean(initial)
        except ValidationError:
            return True

"""Form fields for values as people type them; `typed_values` reads the text.

An empty optional field gives None. Every field takes `min_value` and `max_value`.
"""

from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, date, datetime
from typing import Any

from django import forms
from django.utils.html import format_html
from django.utils.safestring import SafeString

from rs3gw.common import clock, pasted_text, typed_values
from rs3gw.common.json_text import NotJson, read_json
from rs3gw.common.typed_fields import DAYS, PERCENT, TEXT_CHARS_MAX
from rs3gw.common.units import (
    format_exact_duration,
    format_exact_number,
    format_exact_rate,
    format_size_with_unit,
)


class TypedField(forms.Field):
    """Text that `read` turns into a value, and `write` turns back."""

    read: Any
    write: Any = str
    # What a bare number could mean. If there are any, the field asks.
    units: tuple[str, ...] = ()
    largest: Any = 2**63 - 1

    def __init__(self, *, min_value: Any = None, max_value: Any = None, **options: Any) -> None:
        super().__init__(**options)
        self.min_value = min_value
        self.max_value = self.largest if max_value is None else max_value

    def prepare_value(self, value: Any) -> Any:
        return value if value is None or isinstance(value, str) else self.write(value)

    def to_python(self, value: Any) -> Any:
        text = self.prepare_value(value) or ""
        if len(text) > TEXT_CHARS_MAX:
            raise forms.ValidationError(f"Write at most {TEXT_CHARS_MAX} characters.")
        try:
            typed_values.require_unit(text, self.units)
            return self.read(text) if text.strip() else None
        except typed_values.Unreadable as error:
            raise forms.ValidationError(str(error), code="invalid") from None

    def validate(self, value: Any) -> None:
        super().validate(value)
        if None not in (value, self.min_value) and value < self.min_value:
            raise forms.ValidationError(f"The minimum is {self.write(self.min_value)}.")
        if None not in (value, self.max_value) and value > self.max_value:
            raise forms.ValidationError(f"The maximum is {self.write(self.max_value)}.")


class CountField(TypedField):
    """A whole number from 0 on."""

    widget = forms.TextInput(attrs={"inputmode": "numeric"})
    read = staticmethod(typed_values.count)


class DaysField(TypedField):
    """Whole days: `30`, `30 days` or `2 weeks`."""

    def read(self, text: str) -> int:
        with suppress(typed_values.Unreadable):
            return typed_values.count(text)
        typed_values.duration(text)  # Refuses a sign, which `whole_number` would take.
        return DAYS.whole_number(text)


class NumberField(TypedField):
    """A float from 0 on."""

    widget = forms.TextInput(attrs={"inputmode": "decimal"})
    read = staticmethod(lambda text: float(typed_values.number(text)))
    write = staticmethod(format_exact_number)


class PercentField(TypedField):
    """A float from 0 on, with or without `%`."""

    read = staticmethod(PERCENT.parse)
    write = staticmethod(format_exact_number)


class SizeField(TypedField):
    """Bytes."""

    read = staticmethod(typed_values.size_with_unit)
    write = staticmethod(format_size_with_unit)


class RateField(TypedField):
    """Bytes per second; 0 for no limit."""

    read = staticmethod(typed_values.rate)
    units = ("MB/s", "Mbit/s")
    write = staticmethod(format_exact_rate)


class DurationField(TypedField):
    """Seconds, as a float."""

    read = staticmethod(typed_values.duration)
    units = ("s", "min", "h")
    write = staticmethod(format_exact_duration)
    largest = 100 * 365 * 86_400


class DayField(TypedField):
    """A `date`."""

    read = staticmethod(typed_values.day)
    largest = date.max


class _ZonedText(str):
    """Typed text with the time zone that was chosen beside it."""

    zone = "UTC"


class MomentInput(forms.TextInput):
    """A text box and a time zone; `shell.js` adds the browser's zone to the choice."""

    def value_from_datadict(self, data: Mapping[str, Any], files: Any, name: str) -> str:
        text = _ZonedText(data.get(name) or "")
        text.zone = data.get(f"{name}_zone") or "UTC"
        return text

    def render(self, name: str, value: Any, attrs: Any = None, renderer: Any = None) -> SafeString:
        zone = getattr(value, "zone", "UTC")
        marks = {"aria-label": "Time zone", "data-zone": "keep" if value else "local"}
        zones = forms.Select(marks, {"UTC": "UTC", zone: zone}.items())
        box = super().render(name, value, attrs, renderer)
        return format_html(
            '<span class="moment">{}{}</span>', box, zones.render(f"{name}_zone", zone)
        )


class MomentField(TypedField):
    """A `datetime` in UTC. It shows its time zone, so its label names none."""

    widget = MomentInput(attrs={"placeholder": "2027-03-31 18:00", "autocomplete": "off"})
    largest = None

    def read(self, text: str) -> datetime:
        where = typed_values.zone(getattr(text, "zone", "UTC"))
        return typed_values.moment(text, now=clock.utcnow(), where=where)

    def write(self, value: datetime) -> str:
        return f"{value.astimezone(UTC):%Y-%m-%d %H:%M:%S}".removesuffix(":00")


class PrefixField(forms.CharField):
    """The start or the end of keys. A star is refused, unless the stored value has it."""

    def __init__(self, **options: Any) -> None:
        super().__init__(required=False, strip=False, **options)

    def get_bound_field(self, form: forms.BaseForm, field_name: str) -> forms.BoundField:
        self.initial = form.initial.get(field_name)
        return super().get_bound_field(form, field_name)

    def validate(self, value: str) -> None:
        if value != self.initial and (problem := typed_values.wildcard_problem(value)):
            raise forms.ValidationError(problem)


class PastedKeyField(forms.CharField):
    """A key, which may come with its label or in quotes."""

    def to_python(self, value: Any) -> str:
        return pasted_text.secret(super().to_python(value) or "")


class JsonField(forms.JSONField):
    """JSON; an error names the line and column."""

    def to_python(self, value: Any) -> Any:
        try:
            if isinstance(value, str) and value.strip():
                read_json(value)
        except (NotJson, RecursionError) as error:
            raise forms.ValidationError(f"This is not valid JSON: {error}.") from None
        return super().to_python(value)

"""The form field of a bandwidth schedule: lines of text, a time zone, and a week to click on."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any, NamedTuple

from django import forms
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.template.loader import render_to_string
from django.utils.safestring import SafeString

from replication.core import bandwidth_schedule_text
from replication.core.bandwidth_schedule import parse_schedule
from rs3gw.common import clock, typed_values
from rs3gw.common.json_text import NotJson, read_json
from rs3gw.common.typed_fields import parse_nested_numbers
from rs3gw.common.units import format_exact_rate
from rs3gw.common.web.pages import page


class ScheduleText(NamedTuple):
    text: str
    zone: str


class ScheduleInput(forms.Textarea):
    class Media:
        css = {"all": ["console/week.css"]}
        js = ["console/week.js"]

    def value_from_datadict(self, data: Mapping[str, Any], files: Any, name: str) -> ScheduleText:
        return ScheduleText(data.get(name, ""), data.get(f"{name}_zone") or "UTC")

    def render(self, name: str, value: Any, attrs: Any = None, renderer: Any = None) -> SafeString:
        box = super().render(name, value.text, attrs, renderer)
        zones = typed_values.zone_names().values()
        context = {"name": name, "box": box, "typed": value, "zones": zones}
        return render_to_string("replication/_schedule.html", context)


class ScheduleField(forms.Field):
    """Returns windows in the REST API's format. Pasted JSON is accepted too."""

    widget = ScheduleInput({"rows": 3, "spellcheck": "false"})

    def __init__(self) -> None:
        text = (
            f"{bandwidth_schedule_text.HINT}. One limit per line; where hours overlap, the first "
            "one counts."
        )
        super().__init__(label="Limits at certain hours", required=False, help_text=text)

    def prepare_value(self, value: Any) -> ScheduleText:
        if isinstance(value, ScheduleText):
            return value
        windows = parse_schedule(value or [])
        zone = windows[0].zone if windows else "UTC"
        return ScheduleText(
            "\n".join(bandwidth_schedule_text.format_window(window, zone) for window in windows),
            zone,
        )

    def to_python(self, value: Any) -> list[dict[str, Any]]:
        try:
            if value.text.lstrip().startswith("["):
                windows = parse_nested_numbers("schedule", read_json(value.text))
                return [window.to_json() for window in parse_schedule(windows)]
            return [window.to_json() for window in bandwidth_schedule_text.parse_windows(*value)]
        except NotJson as error:
            problem = f"This is not valid JSON: {error}. {bandwidth_schedule_text.HINT}"
            raise forms.ValidationError(problem) from None
        except RecursionError:
            raise forms.ValidationError(bandwidth_schedule_text.HINT) from None
        except ValueError as error:
            raise forms.ValidationError(str(error)) from None


@page("week/", "week")
def week_preview(request: HttpRequest) -> HttpResponse:
    """Return the limit in the middle of each hour of this week, for a schedule being typed."""
    typed = ScheduleInput().value_from_datadict(request.GET, None, "schedule")
    try:
        windows = parse_schedule(ScheduleField().clean(typed))
        now = clock.utcnow().astimezone(typed_values.zone(typed.zone))
    except (forms.ValidationError, ValueError) as error:
        return JsonResponse({"hours": [], "error": error.args[0]})
    monday = now.replace(hour=0, minute=30) - timedelta(days=now.weekday())
    hours = [
        next((format_exact_rate(w.bytes_per_second) for w in windows if w.covers(at)), "")
        for at in (monday + timedelta(hours=hour) for hour in range(7 * 24))
    ]
    return JsonResponse({"hours": hours, "error": ""})

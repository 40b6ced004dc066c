"""The page "Usage": size, growth and traffic by bucket or user."""

from dataclasses import asdict, replace
from datetime import timedelta
from typing import Any

from django.contrib.auth.decorators import permission_required
from django.http import HttpRequest, HttpResponse
from django.utils.http import urlencode

from rs3gw.common import clock
from rs3gw.common.units import format_bytes
from rs3gw.common.web.pages import page, respond
from rs3gw.people import members
from rs3gw.storage import usage_recount
from rs3gw.usage import room_left, team_usage
from rs3gw.usage.usage_report import Report

ROWS_SHOWN = 100
PERIODS = {"7": "7 days", "30": "30 days", "90": "3 months", "365": "1 year", "730": "2 years"}
COLUMNS = {
    "size_bytes": "Size",
    "growth_bytes": "Growth",
    "object_count": "Objects",
    "bytes_in": "Uploaded",
    "bytes_out": "Downloaded",
    "requests": "Requests",
}


def _own_usage(request: HttpRequest) -> list[str]:
    return ["storage.view_bucket"]


@page("usage/", "usage", members=_own_usage)
@permission_required("storage.view_bucket", raise_exception=True)
def usage_page(request: HttpRequest) -> HttpResponse:
    query, today = request.GET.dict(), clock.utcnow().date()
    days = str(query["days"]) if query.get("days") in PERIODS else "30"
    column = str(query["show"]) if query.get("show") in COLUMNS else "size_bytes"
    report = Report(
        since=today - timedelta(int(days) - 1),
        until=today,
        by="user" if query.get("by") == "user" else "bucket",
        bucket=request.GET.get("bucket"),
        user=request.GET.get("user"),
        accounts=members.visible_accounts(request.user),
    )
    names = team_usage.user_names(report.accounts) if report.accounts else {}
    labels = names if report.by == "user" else {}
    asked = asdict(replace(report, accounts=None))
    rows = sorted(report.rows(), key=lambda row: (-row[column], -row["requests"]))
    context = {
        "title": "Usage",
        "report": report,
        "user_label": names.get(report.user or "", report.user),
        "days": days,
        "shown": column,
        "periods": PERIODS,
        "columns": COLUMNS,
        "rows": [
            (row[report.by], labels.get(row[report.by]), _table_cells(row))
            for row in rows[:ROWS_SHOWN]
        ],
        "hidden_count": max(0, len(rows) - ROWS_SHOWN),
        "totals": _table_cells({name: sum(row[name] for row in rows) for name in COLUMNS}),
        "chart": _bar_chart(report, column),
        "recount": usage_recount.progress() if report.accounts is None else None,
        "room_left": room_left.current() if report.accounts is None else None,
        "csv_query": urlencode({k: v for k, v in asked.items() if v is not None}),
    }
    return respond(request, "usage/usage.html", context)


def _format_number(name: str, number: int) -> str:
    sign = "+" if name == "growth_bytes" and number > 0 else ""
    return sign + (format_bytes(number) if "bytes" in name else f"{number:,}")


def _table_cells(row: dict[str, int]) -> list[tuple[str, str]]:
    return [(label, _format_number(name, row[name])) for name, label in COLUMNS.items()]


def _bar_chart(report: Report, name: str) -> dict[str, Any]:
    """Return a bar for each day, in a box that is 100 high."""
    values = report.by_day(name)
    top, bottom = max([0, *values.values()]), min([0, *values.values()])
    scale = 100 / (top - bottom or 1)
    bars = [
        {
            "x": (day - report.since).days,
            "y": f"{(top - max(0, value)) * scale:.2f}",
            "height": f"{abs(value) * scale:.2f}",
            "text": f"{day}: {_format_number(name, value)}",
            "is_negative": value < 0,
        }
        for day, value in values.items()
    ]
    ends = {"top": _format_number(name, top), "bottom": _format_number(name, bottom)}
    return {"label": COLUMNS[name], "bars": bars, **ends}

"""The round trip and the times left, as the pages of links and lanes show them."""

from collections.abc import Iterable
from typing import Any

from django.contrib import admin
from django.http import HttpRequest
from django.template.defaultfilters import pluralize
from django.utils.html import format_html

from cluster.relay.region_lists import NodeOwnedAdmin
from replication.log.status import link_estimates
from replication.models import Lane
from rs3gw.common.units import format_duration


class AdminWithEstimates(NodeOwnedAdmin):
    """Offers the columns `round_trip`, `backlog_left` and `first_copy` of a row's destination."""

    node_label = "From"

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        changes = super().get_changelist_instance(request)
        _attach_estimates(changes.result_list)
        return changes

    def get_object(self, request: HttpRequest, object_id: str, from_field: Any = None) -> Any:
        row = super().get_object(request, object_id, from_field)
        _attach_estimates([row] if row else [])
        return row

    @admin.display(description="Round trip")
    def round_trip(self, row: Any) -> str:
        milliseconds = row.estimate.round_trip_ms
        return "–" if milliseconds is None else format_duration(max(1, milliseconds) / 1000)

    @admin.display(description="Backlog")
    def backlog_left(self, row: Any) -> str:
        return _work_text(row.estimate.backlog_changes, "change", row.estimate.backlog_seconds_left)

    @admin.display(description="First copy")
    def first_copy(self, row: Any) -> str:
        objects = row.estimate.first_copy_objects_left
        return _work_text(objects, "object", row.estimate.first_copy_seconds_left)


def _attach_estimates(rows: Iterable[Any]) -> None:
    estimates = link_estimates.by_link()
    for row in rows:
        kind = row.destination_kind if isinstance(row, Lane) else row.kind
        row.estimate = estimates[kind, row.destination]


def _work_text(count: int, noun: str, seconds_left: float | None) -> str:
    if seconds_left == 0:
        return "–"
    amount = f"{count:,} {noun}{pluralize(count)}" if count else "not counted yet"
    time_left = "time unknown"
    if seconds_left is not None:
        time_left = f"about {format_duration(max(1, seconds_left))} left"
    return format_html('{}<br><span class="quiet">{}</span>', time_left, amount)

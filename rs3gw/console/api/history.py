"""`/api/cluster/history/`: lag, backlog and rate of this node's links over time."""

from typing import Any

from django.conf import settings
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from replication.log import link_history
from rs3gw.common.api_operations import Data, operation

SIGNIFICANT_DIGITS = 4


class HistoryQuerySerializer(serializers.Serializer[Any]):
    """How far to look back."""

    seconds = serializers.IntegerField(
        default=3600,
        min_value=60,
        max_value=link_history.SECONDS_MAX,
        help_text="Steps are one minute for up to three hours, and 15 minutes for longer periods.",
    )


class FiguresSerializer(serializers.Serializer[Any]):
    """One figure for each step; null where nothing was recorded."""

    lag_seconds = serializers.ListField(
        child=serializers.FloatField(allow_null=True), help_text="0 when there was nothing to copy."
    )
    p50_seconds = serializers.ListField(
        child=serializers.FloatField(allow_null=True),
        help_text="Median lag of the changes that arrived; null if none arrived.",
    )
    p95_seconds = serializers.ListField(child=serializers.FloatField(allow_null=True))
    waiting = serializers.ListField(child=serializers.IntegerField(allow_null=True))
    waiting_bytes = serializers.ListField(child=serializers.IntegerField(allow_null=True))
    bytes_per_second = serializers.ListField(child=serializers.FloatField(allow_null=True))
    parked = serializers.ListField(child=serializers.IntegerField(allow_null=True))


class PastLinkSerializer(FiguresSerializer):
    """The figures of one link."""

    # Not a ChoiceField: the OpenAPI description has other enums with this name.
    kind = serializers.CharField(help_text="member or region.")
    destination = serializers.CharField()


class HistorySerializer(serializers.Serializer[Any]):
    """Figures of links, in equal steps of time."""

    step_seconds = serializers.IntegerField()
    target_seconds = serializers.FloatField(
        help_text="The highest lag at which a link counts as on time."
    )
    at = serializers.ListField(
        child=serializers.IntegerField(), help_text="When each step began, in seconds since 1970."
    )
    conflicts = serializers.ListField(child=serializers.IntegerField(allow_null=True))
    whole = FiguresSerializer(help_text="All links together.")
    links = PastLinkSerializer(many=True, help_text="The links with the highest lag.")


class HistoryView(APIView):
    @operation("cluster_history", query=HistoryQuerySerializer, answer=HistorySerializer)
    def get(self, request: Request, data: Data) -> Response:
        """Return lag, backlog and rate over time, in total and for the slowest links."""
        found = link_history.read(data["seconds"])
        return Response(
            {
                "step_seconds": found.step_seconds,
                "target_seconds": settings.RS3GW_LAG_TARGET_SECONDS,
                "at": [int(moment.timestamp()) for moment in found.at],
                "conflicts": found.conflicts,
                "whole": _columns(found.whole),
                "links": [
                    {"kind": kind, "destination": name, **_columns(steps)}
                    for (kind, name), steps in found.links.items()
                ],
            }
        )


def _columns(steps: link_history.Steps) -> dict[str, list[float | None]]:
    def column(read: Any) -> list[float | None]:
        return [None if figures is None else read(figures) for figures in steps]

    return {
        "lag_seconds": column(lambda figures: _rounded(figures.lag_seconds or 0.0)),
        "p50_seconds": column(
            lambda figures: figures.p50_seconds and _rounded(figures.p50_seconds)
        ),
        "p95_seconds": column(
            lambda figures: figures.p95_seconds and _rounded(figures.p95_seconds)
        ),
        "waiting": column(lambda figures: figures.waiting),
        "waiting_bytes": column(lambda figures: figures.waiting_bytes),
        "bytes_per_second": column(lambda figures: _rounded(figures.rate_bytes_per_second)),
        "parked": column(lambda figures: figures.parked),
    }


def _rounded(value: float | None) -> float | None:
    return None if value is None else float(f"{value:.{SIGNIFICANT_DIGITS}g}")

"""`/api/cluster/history/`: lag, backlog and rate of this node's links over time."""

from django.conf import settings
from rest_framework import serializers
from rest_framework.request import Request

from cluster.relay.node_views import NodeOwnedView
from replication.log.status import link_samples
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation

SIGNIFICANT_DIGITS = 4


class HistoryQuerySerializer(Serializer):
    """How far to look back."""

    seconds = serializers.IntegerField(
        default=3600,
        min_value=60,
        max_value=link_samples.SECONDS_MAX,
        help_text="Steps are one minute for up to three hours, and 15 minutes for longer periods.",
    )


class FiguresSerializer(Serializer):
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


class HistorySerializer(Serializer):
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


class HistoryView(NodeOwnedView):
    access = Access(read=ANY_LOGIN)

    @operation("cluster_history", query=HistoryQuerySerializer, answer=HistorySerializer)
    def get(self, request: Request, data: Data) -> Data:
        """Return lag, backlog and rate over time, in total and for the slowest links."""
        history = link_samples.read_history(data["seconds"])
        return {
            "step_seconds": history.step_seconds,
            "target_seconds": settings.RS3GW_LAG_TARGET_SECONDS,
            "at": [int(moment.timestamp()) for moment in history.at],
            "conflicts": history.conflicts,
            "whole": _to_columns(history.whole),
            "links": [
                {"kind": kind, "destination": name, **_to_columns(steps)}
                for (kind, name), steps in history.links.items()
            ],
        }


def _to_columns(steps: link_samples.Steps) -> Data:
    """Return a list for each figure; a step without a sample is None in all of them."""
    return {
        "lag_seconds": [step and _round_significant(step.lag_seconds or 0.0) for step in steps],
        "p50_seconds": [step and _round_significant(step.p50_seconds) for step in steps],
        "p95_seconds": [step and _round_significant(step.p95_seconds) for step in steps],
        "waiting": [step and step.waiting for step in steps],
        "waiting_bytes": [step and step.waiting_bytes for step in steps],
        "bytes_per_second": [
            step and _round_significant(step.rate_bytes_per_second) for step in steps
        ],
        "parked": [step and step.parked for step in steps],
    }


def _round_significant(value: float | None) -> float | None:
    return None if value is None else float(f"{value:.{SIGNIFICANT_DIGITS}g}")

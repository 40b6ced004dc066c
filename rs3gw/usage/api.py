"""`/api/usage`: size, growth and traffic as JSON or CSV."""

from datetime import date
from typing import Any

from django.http import HttpResponse
from django.urls import re_path
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from rs3gw.common import clock
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.people import members
from rs3gw.usage.usage_report import Report


class UsageQuerySerializer(serializers.Serializer[Any]):
    """What to sum up."""

    by = serializers.ChoiceField(["bucket", "user"], default="bucket")
    step = serializers.ChoiceField(["all", "month", "day"], default="all")
    since = serializers.DateField(required=False, help_text="First day (UTC); default: 30 days.")
    until = serializers.DateField(required=False, help_text="Last day (UTC); default: today.")
    bucket = serializers.CharField(required=False, help_text="Only this bucket.")
    user = serializers.CharField(
        required=False, allow_blank=True, help_text="Only this user; empty for anonymous requests."
    )

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        until = attrs.setdefault("until", clock.utcnow().date())
        if attrs.setdefault("since", date.fromordinal(max(1, until.toordinal() - 29))) > until:
            raise serializers.ValidationError({"since": "since must not be after until."})
        return attrs


class UsageRowSerializer(serializers.Serializer[Any]):
    """The usage of a bucket or user in a period. Sizes belong to the account of a bucket."""

    period = serializers.CharField()
    bucket = serializers.CharField(required=False)
    user = serializers.CharField(required=False, allow_blank=True)
    object_count = serializers.IntegerField(help_text="At the end of the period.")
    size_bytes = serializers.IntegerField(
        help_text="Size of all versions at the end of the period."
    )
    growth_bytes = serializers.IntegerField()
    requests = serializers.IntegerField()
    bytes_in = serializers.IntegerField(help_text="Bytes uploaded by S3 clients.")
    bytes_out = serializers.IntegerField(help_text="Bytes downloaded by S3 clients.")


def _parse_usage_query(request: Request) -> tuple[Report, str]:
    query = UsageQuerySerializer(data=request.query_params)
    query.is_valid(raise_exception=True)
    step = query.validated_data.pop("step")
    return Report(**query.validated_data, accounts=members.visible_accounts(request.user)), step


class UsageView(APIView):
    """Usage of the whole region."""

    access = Access(read=ANY_LOGIN, members=members.any_member)

    @extend_schema(
        operation_id="usage_list",
        parameters=[UsageQuerySerializer],
        responses=UsageRowSerializer(many=True),
    )
    def get(self, request: Request) -> Response:
        """Return size, growth and traffic by bucket or user."""
        report, step = _parse_usage_query(request)
        return Response(report.rows(step))


class UsageCsvView(APIView):
    """Usage of the whole region, for spreadsheets."""

    access = Access(read=ANY_LOGIN, members=members.any_member)

    @extend_schema(
        operation_id="usage_csv",
        parameters=[UsageQuerySerializer],
        responses={(200, "text/csv"): OpenApiTypes.STR},
    )
    def get(self, request: Request) -> HttpResponse:
        """Return size, growth and traffic by bucket or user as CSV."""
        report, step = _parse_usage_query(request)
        return report.csv(step)


urlpatterns = [
    re_path(r"^usage/?$", UsageView.as_view()),
    re_path(r"^usage/csv/?$", UsageCsvView.as_view(), name="usage-csv"),
]

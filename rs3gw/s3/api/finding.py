"""The search parameters of a REST listing, and `/api/buckets/{name}/space`."""

from dataclasses import fields
from datetime import datetime
from typing import Any

from django.core.exceptions import ValidationError
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.common.web import form_fields
from rs3gw.s3 import member_access
from rs3gw.s3.api.serializers import PrefixSerializer
from rs3gw.s3.finding import space_report
from rs3gw.s3.finding.object_search import CONTAINS_CHARS_MAX, Criteria
from rs3gw.s3.finding.space_report import OpenUploads, SpaceReport
from rs3gw.storage import selectors

_SIZE: dict[str, Any] = {"required": False, "min_value": 0, "max_value": 2**63 - 1}


class _MomentField(serializers.DateTimeField):
    """Also takes what the admin's forms take, such as `3 days ago`."""

    def to_internal_value(self, value: Any) -> datetime:
        try:
            moment: datetime = form_fields.MomentField().clean(value)
        except ValidationError:
            return super().to_internal_value(value)
        return moment


class CriteriaSerializer(Serializer):
    """Turns the parameters of a search into `criteria`, if there are any."""

    contains = serializers.CharField(
        required=False,
        allow_blank=True,
        trim_whitespace=False,
        max_length=CONTAINS_CHARS_MAX,
        help_text="Only keys with this text, in any letter case. It has no wildcards.",
    )
    size_min = serializers.IntegerField(**_SIZE, help_text="Only objects of at least this size.")
    size_max = serializers.IntegerField(**_SIZE, help_text="Only objects of at most this size.")
    modified_after = _MomentField(required=False, help_text="Only objects written since then.")
    modified_before = _MomentField(required=False, help_text="Only objects written before then.")

    def validate(self, attrs: Data) -> Data:
        names = attrs.keys() & {field.name for field in fields(Criteria)}
        criteria = Criteria(**{name: attrs.pop(name) for name in names})
        if problems := criteria.problems():
            raise serializers.ValidationError(problems)
        return attrs if criteria == Criteria() else {**attrs, "criteria": criteria}


class SpaceCursorSerializer(Serializer):
    """Where a count goes on."""

    cursor = serializers.CharField(help_text="From the previous answer.")


serializer_of(OpenUploads, is_complete="False if a node did not report all of its uploads.")
SpaceReportSerializer = serializer_of(
    SpaceReport,
    cursor='Post it to space/next to count on; "" at the end.',
    open_uploads="null before the end, and for a member who may not list uploads.",
)


class SpaceView(APIView):
    """What takes the space of a bucket."""

    access = Access(read=ANY_LOGIN, members=member_access.ALL_ROLES)

    @operation("buckets_space", query=PrefixSerializer, answer=SpaceReportSerializer)
    def get(self, request: Request, data: Data, name: str) -> SpaceReport:
        """Count a bucket or folder: its largest folders and objects, old versions, open uploads."""
        return space_report.first_step(selectors.get_bucket(name), **data)


class SpaceNextView(APIView):
    """Further steps of a count. Its cursor may be too long for an address."""

    access = Access(change="storage.view_objectversion", members=member_access.ALL_ROLES)

    @operation("buckets_space_next", body=SpaceCursorSerializer, answer=SpaceReportSerializer)
    def post(self, request: Request, data: Data, name: str) -> SpaceReport:
        """Go on with a count that is not complete. This changes nothing."""
        return space_report.next_step(selectors.get_bucket(name), **data)

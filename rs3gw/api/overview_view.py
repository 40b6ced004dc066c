"""`/api/overview`: the headline and the findings of the overview page."""

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.regions.sync_status.core.region_contact import ContactState
from replication.repair.api.answers import AnswersSerializer
from replication.repair.api.protection import ProtectionSerializer
from replication.repair.protection import region_answers
from rs3gw.common import clock
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.conditions.core.condition import Finding
from rs3gw.conditions.findings.assessment import Assessment, assess
from rs3gw.usage.region_figures import StorageFigures, storage_figures


def _string_list_field(help_text: str) -> serializers.ListField:
    return serializers.ListField(child=serializers.CharField(), help_text=help_text)


class OverviewFindingSerializer(Serializer):
    """A problem, or a state worth knowing."""

    id = serializers.CharField(help_text="The condition; it stays when sentences change.")
    node = serializers.CharField(help_text="The node that has found it; may be empty.")
    subjects = _string_list_field("The nodes, regions, disks or other things that it concerns.")
    value = serializers.FloatField(help_text="A count, seconds or percent; 1 for a state.")
    level = serializers.CharField(help_text="ok, warning or critical.")
    headline = serializers.CharField()
    detail = serializers.CharField(help_text="What it means, and what to do.")


class RegionContactSerializer(Serializer):
    """The contact with a paired region."""

    name = serializers.CharField()
    state = serializers.CharField(help_text=f"One of {', '.join(ContactState)}, paused.")
    lost_at = serializers.DateTimeField(
        allow_null=True, help_text="While the contact is lost, when it last worked."
    )


StorageSerializer = serializer_of(
    StorageFigures,
    used_bytes="Size of all versions, each counted once.",
    free_bytes="Size of the new objects that fit; null if objects are kept at an S3 endpoint.",
    copy_count="The copies of each object, or what its pieces are as good as.",
    scheme="The code of large objects, such as `4+2`; empty if they are whole copies.",
    growth_bytes_per_day="Average of the last week; null until a whole day has been observed.",
    full_in_days="null unless the region grows or is full.",
    requests_per_second="S3 requests on all nodes, averaged over 10 seconds.",
    errors_per_second="Responses with status 5xx.",
    client_errors_per_second="Responses with status 4xx.",
    silent_nodes="Members whose requests are left out, and whose disks count as last reported.",
)


class OverviewSerializer(OverviewFindingSerializer, AnswersSerializer):
    """The state of the region. Its `id` is that of the worst finding, or `all_clear`."""

    findings = OverviewFindingSerializer(many=True, help_text="The worst first; empty for none.")
    buckets_without_remote_copy = _string_list_field("Buckets that would be lost with this region.")
    buckets_with_partial_copy = _string_list_field(
        "Buckets of which only some objects have a copy so far."
    )
    buckets_needing_no_copy = _string_list_field(
        "Buckets without a complete copy that are marked so."
    )
    regions = RegionContactSerializer(many=True)
    storage = StorageSerializer()
    protection = ProtectionSerializer()
    checked_at = serializers.DateTimeField()
    age_seconds = serializers.FloatField(
        help_text="Age of the oldest information about workers and regions that level rests on."
    )


class OverviewView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("overview", answer=OverviewSerializer)
    def get(self, request: Request) -> Data:
        """Return what the overview page shows: whether data is at risk, and why."""
        # Ask for the room first, so that the findings use the figures that the members report now.
        room_left = region_answers.room_left()
        state = assess()
        return {
            **_serialize_finding(state.headline),
            "findings": list(map(_serialize_finding, state.all_findings)),
            "buckets_without_remote_copy": state.copies.without_copy,
            "buckets_with_partial_copy": sorted([*state.copies.partial, *state.copies.under_way]),
            "buckets_needing_no_copy": state.copies.not_needed,
            "regions": [
                _serialize_region(one.name, state)
                for one in state.regions
                if one.sealed_pairing_key
            ],
            "storage": storage_figures(room_left),
            "may_fail": region_answers.may_fail(state.protection),
            "room_left": room_left,
            "protection": state.protection,
            "checked_at": state.at,
            "age_seconds": state.age_seconds,
        }


def _serialize_finding(finding: Finding) -> Data:
    names = ("id", "node", "subjects", "value", "level", "headline", "detail")
    return {name: getattr(finding, name) for name in names}


def _serialize_region(name: str, state: Assessment) -> Data:
    contact = state.watch.contacts.get(name)
    if contact is not None and contact.is_lost:
        return {"name": name, "state": contact.state, "lost_at": clock.from_ms(contact.since_ms)}
    known = "paused" if contact is None else contact.state
    is_stale = contact is not None and state.watch.is_stale
    return {"name": name, "state": ContactState.UNKNOWN if is_stale else known, "lost_at": None}

"""`/api/trace/`: where one key is, and why a copy is missing."""

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from replication.regions.copying import single_object
from replication.regions.copying.api import CopyJobSerializer
from replication.regions.tracing import member_trace
from replication.regions.tracing.core.trace_summary import Explained
from replication.regions.tracing.key_trace import TraceQuery, trace
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.people import members
from rs3gw.storage.selectors import get_bucket


class TraceQuerySerializer(Serializer):
    """The key to trace."""

    bucket = serializers.CharField(max_length=63)
    key = serializers.CharField(max_length=1024, trim_whitespace=False)
    version_id = serializers.CharField(
        max_length=64,
        required=False,
        default=None,
        help_text="Defaults to the version that readers get.",
    )


class ServedSerializer(Serializer):
    """The version that a place serves."""

    actor = serializers.IntegerField(help_text="Writer id; with seq it names the version.")
    seq = serializers.IntegerField()
    hlc = serializers.IntegerField(help_text="Hybrid logical timestamp.")
    version_id = serializers.CharField()
    kind = serializers.CharField(help_text="object, delete_marker or deleted.")
    etag = serializers.CharField()
    size_bytes = serializers.IntegerField()


class TracedVersionSerializer(ServedSerializer):
    """A version that this node holds; several of one version id were written at the same time."""

    is_latest = serializers.BooleanField()
    written_at = serializers.DateTimeField()
    written_by = serializers.CharField(help_text="The node that accepted the write.")


class TracedPlaceSerializer(Serializer):
    """The object's state in a remote region."""

    name = serializers.CharField()
    problem = serializers.CharField(help_text="Why there is no answer; empty when there is.")
    served = ServedSerializer(allow_null=True)
    pending = serializers.CharField(
        required=False, help_text="Why the version does not count as arrived in a region."
    )
    holds_deletes = serializers.BooleanField(
        required=False, help_text="Whether a region holds deletes of the bucket for a decision."
    )


class BodyCountSerializer(Serializer):
    """How many of the bodies of the version a node has."""

    total = serializers.IntegerField()
    here = serializers.IntegerField()


class TracedMemberSerializer(TracedPlaceSerializer):
    """The object's state on a node of this region."""

    should_hold = serializers.BooleanField(
        help_text="Whether placement assigns the object's data to this node."
    )
    bodies = BodyCountSerializer()


ExplainedRuleSerializer = serializer_of(Explained, "ExplainedRule")


class TracedDestinationSerializer(Serializer):
    """The delivery of a change to one destination."""

    destination = serializers.CharField()
    kind = serializers.CharField(help_text="member or region.")
    state = serializers.CharField(
        help_text="delivered, waiting, retry, parked, skipped or not_meant."
    )
    attempts = serializers.IntegerField()
    reason = serializers.CharField()
    cause = serializers.CharField(
        help_text="The cause as /api/failures/ names it; empty if no delivery failed."
    )
    next_attempt_at = serializers.DateTimeField(allow_null=True)
    failed_at = serializers.DateTimeField(allow_null=True)
    delivery = serializers.IntegerField(
        allow_null=True, help_text="The delivery to retry or skip, on the node that has the event."
    )


class TracedEventSerializer(Serializer):
    """A change of the key in the log of the node that sends it."""

    node = serializers.CharField()
    kind = serializers.CharField()
    actor = serializers.IntegerField()
    seq = serializers.IntegerField()
    request_id = serializers.CharField(
        default="", help_text="Names the request that made the change, in the logs of all nodes."
    )
    version_id = serializers.CharField()
    written_at = serializers.DateTimeField()
    written_in = serializers.CharField(help_text="Region of the write.")
    destinations = TracedDestinationSerializer(many=True)


class TraceSerializer(Serializer):
    """Where a key is."""

    bucket = serializers.CharField()
    key = serializers.CharField()
    version_id = serializers.CharField(allow_null=True)
    headline = serializers.CharField(help_text="Why a copy is missing, in one sentence.")
    verdict = serializers.CharField(help_text="A summary of the whole trace.")
    status = serializers.CharField(help_text="As x-amz-replication-status; empty for none.")
    versions = TracedVersionSerializer(many=True)
    rules = ExplainedRuleSerializer(many=True)
    members = TracedMemberSerializer(many=True)
    regions = TracedPlaceSerializer(many=True)
    events = TracedEventSerializer(many=True)


class TraceView(APIView):
    access = Access(read=ANY_LOGIN, members=members.any_member)

    @operation("trace", query=TraceQuerySerializer, answer=TraceSerializer)
    def get(self, request: Request, data: Data) -> Response:
        """Ask all members and destination regions for a key, and report what is missing."""
        if not request.user.is_staff:
            return Response(member_trace.trace(request.user, **data))
        return Response(trace(TraceQuery(**data)))


class CopyOnceSerializer(Serializer):
    """The object to copy, and its destination."""

    bucket = serializers.CharField(max_length=63)
    key = serializers.CharField(max_length=1024, trim_whitespace=False)
    region = serializers.CharField(max_length=63, help_text="Name of the remote region.")


class CopyView(APIView):
    access = Access(change="replication.change_copyjob")

    @operation("trace_copy", body=CopyOnceSerializer, answer=CopyJobSerializer, status=202)
    def post(self, request: Request, data: Data) -> object:
        """Copy an object to a region once, whatever the rules say; answers with the job."""
        return single_object.copy_once(
            bucket=get_bucket(data["bucket"]),
            key=data["key"],
            region=data["region"],
            author=request.user.get_username(),
        )

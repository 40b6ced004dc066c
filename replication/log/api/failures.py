"""`/api/failures/`: changes that are not delivered, why, and what to do."""

from rest_framework import serializers
from rest_framework.request import Request

from cluster.relay.node_views import NodeOwnedView
from replication.log.sending import operator_actions
from replication.log.status.failures import failures
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation


class FailureSerializer(Serializer):
    """All changes that do not reach one destination for one reason."""

    cause = serializers.CharField(help_text="Stable name of the reason.")
    kind = serializers.CharField(help_text="member or region.")
    destination = serializers.CharField()
    state = serializers.CharField(
        help_text=(
            "parked: an operator must decide; retry: retried automatically; waiting: the whole "
            "link is failing, and the changes wait in the log."
        )
    )
    title = serializers.CharField(help_text="What is wrong.")
    fix = serializers.CharField(source="advice.fix", help_text="What to do about it.")
    said = serializers.CharField(help_text="The destination's error message; may be empty.")
    count = serializers.IntegerField()
    since = serializers.DateTimeField(allow_null=True)
    next_attempt_at = serializers.DateTimeField(allow_null=True)
    bucket = serializers.CharField(help_text="From one of the changes, as an example.")
    key = serializers.CharField(help_text="From one of the changes, as an example.")


class FailuresSerializer(Serializer):
    """All failures; those that need a person come first."""

    failures = FailureSerializer(many=True)


class _NamesFailure(Serializer):
    cause = serializers.CharField(max_length=24)
    # Not a ChoiceField: the OpenAPI description has other enums with this name.
    kind = serializers.CharField(max_length=6, help_text="member or region.")
    destination = serializers.CharField(max_length=63)
    bucket = serializers.CharField(
        max_length=63, default="", allow_blank=True, help_text="Only its changes; empty for all."
    )


class RetrySerializer(_NamesFailure):
    """A failure, as `/api/failures/` names it."""

    state = serializers.CharField(
        max_length=7, default="parked", help_text="parked, retry or waiting."
    )


class GiveUpSerializer(_NamesFailure):
    """A failure whose changes are not needed at the destination."""

    reason = serializers.CharField(max_length=200)


class CountSerializer(Serializer):
    """Number of changes."""

    count = serializers.IntegerField()


class FailuresView(NodeOwnedView):
    """Changes that the answering node cannot deliver."""

    access = Access(read=ANY_LOGIN)

    @operation("failures_list", answer=FailuresSerializer)
    def get(self, request: Request) -> object:
        """Return what is not delivered: where, since when, why, and what to do."""
        return {"failures": failures()}


class RetryFailuresView(NodeOwnedView):
    """Retry changes that failed for one reason."""

    access = Access(change="replication.change_delivery")

    @operation("failures_retry", body=RetrySerializer, answer=CountSerializer)
    def post(self, request: Request, data: Data) -> object:
        """Send these changes again now."""
        return {"count": operator_actions.retry_failures(**data)}


class SkipFailuresView(NodeOwnedView):
    """Skip changes that failed for one reason."""

    access = Access(change="replication.change_delivery")

    @operation("failures_skip", body=GiveUpSerializer, answer=CountSerializer)
    def post(self, request: Request, data: Data) -> object:
        """Skip the parked changes; the reason is saved with them."""
        author = request.user.get_username()
        return {"count": operator_actions.skip_failures(**data, author=author)}

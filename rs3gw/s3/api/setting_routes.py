"""REST paths with typed fields for five bucket settings; some also report the current state.

They change the settings through the same handlers as `settings/<name>/`, which serves all settings.
"""

from dataclasses import asdict
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, viewsets
from rest_framework.decorators import action
from rest_framework.parsers import JSONParser
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from cluster.core.config import ReplicationMode
from replication.log.core.consistency_and_quorum_sizes import DEGRADE_SECONDS_MAX, ReadMode
from replication.log.writes import bucket_consistency
from replication.regions.conflicts import resolving
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation
from rs3gw.s3 import member_access
from rs3gw.s3.setting_handlers import handlers
from rs3gw.storage import past_versions, selectors
from rs3gw.storage.core.conflict_preferences import RULE_CHARS_MAX
from rs3gw.storage.core.conflict_winner import ConflictResolution
from rs3gw.storage.core.version_at_time import History
from rs3gw.storage.models import Bucket

# Limits are read from JSON only: the default parsers without those of forms.
_JSON_ONLY = [one for one in APIView.parser_classes if issubclass(one, JSONParser)]


class ConsistencySerializer(Serializer):
    """Which nodes confirm writes, and which are asked before a read."""

    write = serializers.ChoiceField(
        choices=[str(mode) for mode in ReplicationMode],
        allow_blank=True,
        default="",
        help_text="Who must confirm a write; empty for the cluster's default.",
    )
    read = serializers.ChoiceField(
        choices=[str(mode) for mode in ReadMode],
        default=str(ReadMode.LATEST),
        help_text=(
            "latest: sees the writes of all nodes that are up; local: this node answers alone; "
            "quorum: as latest, and fails without a majority."
        ),
    )
    degrade_after_seconds = serializers.IntegerField(
        default=0,
        min_value=0,
        max_value=DEGRADE_SECONDS_MAX,
        help_text=(
            "Seconds after which a sync bucket stops waiting for a node that is down; 0 for never."
        ),
    )
    effective_write = serializers.CharField(
        read_only=True, help_text="Who must confirm a write now: async, quorum or sync."
    )


class BackpressureSerializer(Serializer):
    """The bucket's own values; the cluster's apply where a field is missing."""

    policy = serializers.ChoiceField(choices=["none", "delay", "reject"], required=False)
    soft_age_seconds = serializers.FloatField(required=False)
    hard_age_seconds = serializers.FloatField(required=False)
    soft_events = serializers.IntegerField(required=False)
    hard_events = serializers.IntegerField(required=False)


class DeleteGuardSerializer(Serializer):
    """The bucket's own limits; the cluster's apply where a field is missing."""

    count = serializers.IntegerField(
        required=False,
        help_text="Deletes per window that need no approval; 0 turns the guard off.",
    )
    percent = serializers.FloatField(
        required=False,
        help_text="Share of the bucket's objects that may also be deleted without approval.",
    )
    window_seconds = serializers.FloatField(required=False)


class RolloutSerializer(Serializer):
    """Which nodes use the strategy."""

    done = serializers.ListField(child=serializers.CharField())
    waiting = serializers.ListField(
        child=serializers.CharField(),
        help_text="Nodes that have not received or applied the change, or do not answer.",
    )


class ResolutionSerializer(Serializer):
    """The strategy of a bucket for concurrent writes."""

    strategy = serializers.ChoiceField(
        source="kind", choices=[str(kind) for kind in ConflictResolution]
    )
    resolver = serializers.CharField(
        default="",
        allow_blank=True,
        max_length=RULE_CHARS_MAX,
        help_text="For custom: a rule such as 'region eu-west-1; largest', or a function's path.",
    )
    version = serializers.CharField(
        default="", allow_blank=True, max_length=64, help_text="Version of that function."
    )
    rollout = RolloutSerializer(read_only=True)


class BucketHistorySerializer(Serializer):
    """How long overwritten and deleted versions are protected."""

    days = serializers.IntegerField(help_text="0 turns history off.")
    delete_older = serializers.BooleanField(
        default=False, help_text="Delete versions older than the history."
    )
    complete_since = serializers.DateTimeField(
        read_only=True, allow_null=True, help_text="No version is missing since this time."
    )


class BucketSettingViews(viewsets.GenericViewSet[Any]):
    """Buckets of this region."""

    access = Access(read=ANY_LOGIN, change="storage.change_bucket")
    queryset = Bucket.objects.filter(state__in=selectors.SERVED_STATES)
    filter_backends = ()
    lookup_field = "name"
    lookup_value_regex = "[^/]+"

    def _save(self, setting: str, values: Any) -> None:
        author = self.request.user.get_username()
        handlers.get_json_handler(setting).save(self.get_object(), values, author=author)

    def _values(self, setting: str) -> Response:
        return Response(handlers.get_json_handler(setting).values(self.get_object()))

    @extend_schema(responses=ConsistencySerializer)
    @action(detail=True)
    def consistency(self, request: Request, name: str) -> Response:
        """Return which nodes confirm writes, and which are asked before a read."""
        return _consistency_response(self.get_object())

    @operation(body=ConsistencySerializer, answer=ConsistencySerializer)
    @consistency.mapping.put
    def put_consistency(self, request: Request, data: Data, name: str) -> Response:
        """Set which nodes confirm writes, and which are asked before a read."""
        self._save("consistency", data)
        return _consistency_response(self.get_object())

    @extend_schema(responses=BackpressureSerializer)
    @action(detail=True, parser_classes=_JSON_ONLY)
    def backpressure(self, request: Request, name: str) -> Response:
        """Return the bucket's own limits; empty if it follows the cluster's."""
        return self._values("backpressure")

    @extend_schema(request=BackpressureSerializer, responses=BackpressureSerializer)
    @backpressure.mapping.put
    def put_backpressure(self, request: Request, name: str) -> Response:
        """Set the bucket's own limits."""
        self._save("backpressure", request.data)
        return self._values("backpressure")

    @operation(status=204)
    @backpressure.mapping.delete
    def delete_backpressure(self, request: Request, name: str) -> Response:
        """Let the bucket follow the cluster's limits again."""
        self._save("backpressure", {})
        return Response(status=204)

    @extend_schema(responses=DeleteGuardSerializer)
    @action(detail=True, url_path="delete-guard", parser_classes=_JSON_ONLY)
    def delete_guard(self, request: Request, name: str) -> Response:
        """Return the bucket's own limits; empty if it follows the cluster's."""
        return self._values("delete_guard")

    @extend_schema(request=DeleteGuardSerializer, responses=DeleteGuardSerializer)
    @delete_guard.mapping.put
    def put_delete_guard(self, request: Request, name: str) -> Response:
        """Set how many deletes from other regions are applied without approval."""
        self._save("delete_guard", request.data)
        return self._values("delete_guard")

    @operation(status=204)
    @delete_guard.mapping.delete
    def delete_delete_guard(self, request: Request, name: str) -> Response:
        """Let the bucket follow the cluster's limits again."""
        self._save("delete_guard", {})
        return Response(status=204)

    @extend_schema(responses=ResolutionSerializer)
    @action(detail=True, url_path="conflict-resolution")
    def conflict_resolution(self, request: Request, name: str) -> Response:
        """Return the conflict strategy, and which nodes use it."""
        return _strategy_response(self.get_object())

    @operation(body=ResolutionSerializer, answer=ResolutionSerializer)
    @conflict_resolution.mapping.put
    def put_conflict_resolution(self, request: Request, data: Data, name: str) -> Response:
        """Set the conflict strategy."""
        strategy = {
            "strategy": data["kind"],
            "resolver": data["resolver"],
            "version": data["version"],
        }
        self._save("conflict_resolution", strategy)
        return _strategy_response(self.get_object())


def _consistency_response(bucket: Bucket) -> Response:
    setting = bucket_consistency.consistency_of(bucket)
    return Response(
        {
            "write": str(setting.write or ""),
            "read": str(setting.read),
            "degrade_after_seconds": setting.degrade_after_seconds,
            "effective_write": str(bucket_consistency.write_mode(bucket)),
        }
    )


def _strategy_response(bucket: Bucket) -> Response:
    fields = asdict(resolving.get_strategy(bucket)) | {
        "rollout": resolving.fetch_strategy_rollout(bucket)
    }
    return Response(ResolutionSerializer(fields).data)


class BucketHistoryView(APIView):
    """The history setting of a bucket."""

    access = Access(
        read=ANY_LOGIN, change="storage.change_bucket", members=member_access.OWNERS_CHANGE
    )

    @operation("buckets_history_retrieve", answer=BucketHistorySerializer)
    def get(self, request: Request, name: str) -> Data:
        """Return how long the bucket keeps its history."""
        return _history_fields(name)

    @operation(
        "buckets_history_update", body=BucketHistorySerializer, answer=BucketHistorySerializer
    )
    def put(self, request: Request, data: Data, name: str) -> Data:
        """Set how long the bucket keeps its history in this region. This turns versioning on."""
        bucket, author = selectors.get_bucket(name), request.user.get_username()
        handlers.get_json_handler("history").save(bucket, data, author=author)
        return _history_fields(name)


def _history_fields(name: str) -> Data:
    bucket = selectors.get_bucket(name)
    setting = History.from_text(bucket.history)
    return asdict(setting) | {"complete_since": past_versions.history_complete_since(bucket)}

"""Settings of one bucket by REST: consistency, backpressure, delete guard, conflict strategy."""

from dataclasses import asdict
from functools import partial
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from cluster.core.config import ReplicationMode
from replication.log import bucket_writes, consistency
from replication.log.core.consistency import DEGRADE_SECONDS_MAX, ReadMode
from replication.log.core.consistency import make as make_consistency
from replication.regions import conflicts, held_deletes
from rs3gw.common.web.api_operations import Data, Serializer, operation
from rs3gw.console.api.parsers import BoundedJsonParser
from rs3gw.storage.core.conflict_preferences import RULE_CHARS_MAX
from rs3gw.storage.core.resolution import ConflictResolution
from rs3gw.storage.models import Bucket

# A path below one bucket; the filters of the list of buckets do not apply to it.
bucket_action = partial(action, detail=True, filter_backends=[])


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
        default=str(ReadMode.LOCAL),
        help_text="local: this node answers alone; quorum: it asks a majority first.",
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


class BucketSettingViews(viewsets.GenericViewSet[Any]):
    """The part of `BucketViewSet` that reads and changes settings."""

    @extend_schema(responses=ConsistencySerializer)
    @bucket_action()
    def consistency(self, request: Request, name: str) -> Response:
        """Return which nodes confirm writes, and which are asked before a read."""
        return _consistency_of(self.get_object())

    @operation(body=ConsistencySerializer, answer=ConsistencySerializer)
    @consistency.mapping.put
    def put_consistency(self, request: Request, data: Data, name: str) -> Response:
        """Set which nodes confirm writes, and which are asked before a read."""
        bucket, author = self.get_object(), request.user.get_username()
        bucket_writes.save_consistency(
            bucket=bucket, wanted=make_consistency(**data), author=author
        )
        return _consistency_of(self.get_object())

    @extend_schema(responses=BackpressureSerializer)
    @bucket_action(parser_classes=[BoundedJsonParser])
    def backpressure(self, request: Request, name: str) -> Response:
        """Return the bucket's own limits; empty if it follows the cluster's."""
        return Response(bucket_writes.get_backpressure(self.get_object()))

    @extend_schema(request=BackpressureSerializer, responses=BackpressureSerializer)
    @backpressure.mapping.put
    def put_backpressure(self, request: Request, name: str) -> Response:
        """Set the bucket's own limits."""
        bucket, author = self.get_object(), request.user.get_username()
        return Response(bucket_writes.put_backpressure(bucket, request.data, author=author))

    @operation(status=204)
    @backpressure.mapping.delete
    def delete_backpressure(self, request: Request, name: str) -> Response:
        """Let the bucket follow the cluster's limits again."""
        bucket, author = self.get_object(), request.user.get_username()
        bucket_writes.delete_bucket_setting(bucket=bucket, name="backpressure", author=author)
        return Response(status=204)

    @extend_schema(responses=DeleteGuardSerializer)
    @bucket_action(url_path="delete-guard", parser_classes=[BoundedJsonParser])
    def delete_guard(self, request: Request, name: str) -> Response:
        """Return the bucket's own limits; empty if it follows the cluster's."""
        return Response(held_deletes.get_delete_guard(self.get_object()))

    @extend_schema(request=DeleteGuardSerializer, responses=DeleteGuardSerializer)
    @delete_guard.mapping.put
    def put_delete_guard(self, request: Request, name: str) -> Response:
        """Set how many deletes from other regions are applied without approval."""
        bucket, author = self.get_object(), request.user.get_username()
        return Response(held_deletes.put_delete_guard(bucket, request.data, author=author))

    @operation(status=204)
    @delete_guard.mapping.delete
    def delete_delete_guard(self, request: Request, name: str) -> Response:
        """Let the bucket follow the cluster's limits again."""
        bucket, author = self.get_object(), request.user.get_username()
        bucket_writes.delete_bucket_setting(bucket=bucket, name="delete_guard", author=author)
        return Response(status=204)

    @extend_schema(responses=ResolutionSerializer)
    @bucket_action(url_path="conflict-resolution")
    def conflict_resolution(self, request: Request, name: str) -> Response:
        """Return the conflict strategy, and which nodes use it."""
        return _strategy_of(self.get_object())

    @operation(body=ResolutionSerializer, answer=ResolutionSerializer)
    @conflict_resolution.mapping.put
    def put_conflict_resolution(self, request: Request, data: Data, name: str) -> Response:
        """Set the conflict strategy."""
        bucket, author = self.get_object(), request.user.get_username()
        conflicts.save_strategy(bucket=bucket, **data, author=author)
        return _strategy_of(self.get_object())


def _consistency_of(bucket: Bucket) -> Response:
    setting = consistency.of(bucket)
    return Response(
        {
            "write": str(setting.write or ""),
            "read": str(setting.read),
            "degrade_after_seconds": setting.degrade_after_seconds,
            "effective_write": str(consistency.write_mode(bucket)),
        }
    )


def _strategy_of(bucket: Bucket) -> Response:
    fields = asdict(conflicts.get_strategy(bucket)) | {"rollout": conflicts.get_rollout(bucket)}
    return Response(ResolutionSerializer(fields).data)

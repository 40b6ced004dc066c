"""Settings of one bucket by REST: backpressure, safety limit for deletes, conflict strategy."""

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from replication.log import bucket_writes
from replication.regions import conflicts, held_deletes
from rs3gw.common.api_operations import operation
from rs3gw.console.api.parsers import BoundedJsonParser
from rs3gw.storage.core.preferences import RULE_CHARS_MAX
from rs3gw.storage.core.resolution import ConflictResolution
from rs3gw.storage.models import Bucket


class BackpressureSerializer(serializers.Serializer[Any]):
    """The bucket's own values; the cluster's apply where a field is missing."""

    policy = serializers.ChoiceField(choices=["none", "delay", "reject"], required=False)
    soft_age_seconds = serializers.FloatField(required=False)
    hard_age_seconds = serializers.FloatField(required=False)
    soft_events = serializers.IntegerField(required=False)
    hard_events = serializers.IntegerField(required=False)


class BackpressureMixin:
    @extend_schema(responses=BackpressureSerializer, filters=False)
    @action(
        detail=True,
        methods=["get"],
        pagination_class=None,
        filter_backends=[],
        parser_classes=[BoundedJsonParser],
    )
    def backpressure(self: Any, request: Request, name: str) -> Response:
        """Return the bucket's own limits; empty if it follows the cluster's."""
        return Response(bucket_writes.get_backpressure(self.get_object()))

    @extend_schema(request=BackpressureSerializer, responses=BackpressureSerializer)
    @backpressure.mapping.put
    def put_backpressure(self: Any, request: Request, name: str) -> Response:
        """Set the bucket's own limits."""
        bucket = self.get_object()
        author = request.user.get_username()
        return Response(bucket_writes.put_backpressure(bucket, request.data, author=author))

    @operation(status=204)
    @backpressure.mapping.delete
    def delete_backpressure(self: Any, request: Request, name: str) -> Response:
        """Let the bucket follow the cluster's limits again."""
        bucket_writes.delete_bucket_setting(
            bucket=self.get_object(), name="backpressure", author=request.user.get_username()
        )
        return Response(status=204)


class DeleteGuardSerializer(serializers.Serializer[Any]):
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


class DeleteGuardMixin:
    @extend_schema(responses=DeleteGuardSerializer, filters=False)
    @action(
        detail=True,
        methods=["get"],
        url_path="delete-guard",
        pagination_class=None,
        filter_backends=[],
        parser_classes=[BoundedJsonParser],
    )
    def delete_guard(self: Any, request: Request, name: str) -> Response:
        """Return the bucket's own limits; empty if it follows the cluster's."""
        return Response(held_deletes.get_delete_guard(self.get_object()))

    @extend_schema(request=DeleteGuardSerializer, responses=DeleteGuardSerializer)
    @delete_guard.mapping.put
    def put_delete_guard(self: Any, request: Request, name: str) -> Response:
        """Set how many deletes from other regions are applied without approval."""
        author = request.user.get_username()
        return Response(
            held_deletes.put_delete_guard(self.get_object(), request.data, author=author)
        )

    @operation(status=204)
    @delete_guard.mapping.delete
    def delete_delete_guard(self: Any, request: Request, name: str) -> Response:
        """Let the bucket follow the cluster's limits again."""
        bucket_writes.delete_bucket_setting(
            bucket=self.get_object(), name="delete_guard", author=request.user.get_username()
        )
        return Response(status=204)


class RolloutSerializer(serializers.Serializer[Any]):
    """Which nodes use the strategy."""

    done = serializers.ListField(child=serializers.CharField())
    waiting = serializers.ListField(
        child=serializers.CharField(),
        help_text="Nodes that have not received or applied the change, or do not answer.",
    )


class ResolutionSerializer(serializers.Serializer[Any]):
    """The strategy of a bucket for concurrent writes."""

    strategy = serializers.ChoiceField(choices=[str(kind) for kind in ConflictResolution])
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


class ResolutionMixin:
    @extend_schema(methods=["GET"], responses=ResolutionSerializer, filters=False)
    @extend_schema(
        methods=["PUT"],
        request=ResolutionSerializer,
        responses=ResolutionSerializer,
        filters=False,
    )
    @action(
        detail=True,
        methods=["get", "put"],
        url_path="conflict-resolution",
        pagination_class=None,
        filter_backends=[],
    )
    def conflict_resolution(self: Any, request: Request, name: str) -> Response:
        """Return or set the conflict strategy, and which nodes use it."""
        if request.method == "PUT":
            form = ResolutionSerializer(data=request.data)
            form.is_valid(raise_exception=True)
            wanted = dict(form.validated_data)
            conflicts.save_strategy(
                bucket=self.get_object(),
                kind=wanted.pop("strategy"),
                **wanted,
                author=request.user.get_username(),
            )
        return Response(_describe(self.get_object()))


def _describe(bucket: Bucket) -> dict[str, object]:
    strategy, rollout = conflicts.get_strategy(bucket), conflicts.get_rollout(bucket)
    return {
        "strategy": str(strategy.kind),
        "resolver": strategy.resolver,
        "version": strategy.version,
        "rollout": {"done": rollout.done, "waiting": rollout.waiting},
    }

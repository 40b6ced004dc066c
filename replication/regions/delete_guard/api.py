"""`/api/held-deletes/`: deletes of other regions that can be undone, or wait for a decision."""

from functools import partial

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from replication.jobs.api import ServiceActionViewSet
from replication.models import DeleteHold, HoldState
from replication.regions.delete_guard import held_deletes
from replication.regions.kept_deletes import answers, undo_choice
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import ModelSerializer, Serializer
from rs3gw.common.rest.api_paths import api_path


class DeleteHoldSerializer(ModelSerializer):
    """Deletes of one bucket that one region has sent. Without `node_id` they have taken effect."""

    sample = serializers.ListField(child=serializers.CharField(), read_only=True)

    class Meta:
        model = DeleteHold
        fields = [
            "name",
            "bucket",
            "region",
            "is_outgoing",
            "node_id",
            "state",
            "held",
            "sample",
            "held_since",
            "decision",
            "decided_by",
            "decided_at",
            "kept_bytes",
            "kept_until",
            "is_bucket_deleted",
            "undone",
            "problem",
        ]


class UndoSerializer(Serializer):
    """Where deleted objects return to."""

    into = serializers.CharField(
        required=False, help_text="Another bucket of the same account; it is created if needed."
    )


class DeleteUndoSerializer(Serializer):
    """How this region treats the deletes of a mirror's other region."""

    can_undo = serializers.BooleanField(
        help_text="True: they take effect, and can be undone. False: many wait for approval."
    )


class DeleteHoldViewSet(ServiceActionViewSet):
    """Deletes from other regions that are held, or can be undone. Any node takes the decision."""

    access = Access(read=ANY_LOGIN, change="replication.change_deletehold")
    queryset = DeleteHold.objects.exclude(state=HoldState.COUNTING)
    serializer_class = DeleteHoldSerializer
    lookup_field = "name"
    lookup_value_regex = "[^/]+"
    filterset_fields = ["state", "region", "bucket"]

    @extend_schema(request=None)
    @action(detail=True, methods=["post"])
    def release(self, request: Request, name: str) -> Response:
        """Apply the held deletes, or free what is kept of them."""
        return self.changed(held_deletes.release_deletes)

    @extend_schema(request=UndoSerializer, responses=DeleteHoldSerializer)
    @action(detail=True, methods=["post"])
    def reject(self, request: Request, name: str) -> Response:
        """Keep the objects or bring them back, also in the region that deleted them."""
        asked = UndoSerializer(data=request.data)
        asked.is_valid(raise_exception=True)
        return self.changed(partial(held_deletes.reject_deletes, **asked.validated_data))

    @extend_schema(request=None)
    @action(detail=True, methods=["post"])
    def usual(self, request: Request, name: str) -> Response:
        """Say that so many deletes are usual in this bucket. They can still be undone."""
        return self.changed(answers.mark_as_usual)


class DeleteUndoView(APIView):
    access = Access(read=ANY_LOGIN, change=undo_choice.PERMISSION)

    @extend_schema(operation_id="mirrors_deletes", responses=DeleteUndoSerializer)
    def get(self, request: Request, region: str) -> Response:
        """Show whether a mirror's deletes can be undone in this region."""
        return Response({"can_undo": undo_choice.is_in_effect(undo_choice.get_mirror(region))})

    @extend_schema(
        operation_id="mirrors_choose_deletes",
        request=DeleteUndoSerializer,
        responses=DeleteUndoSerializer,
    )
    def put(self, request: Request, region: str) -> Response:
        """Choose whether a mirror's later deletes can be undone here, or wait for approval."""
        asked = DeleteUndoSerializer(data=request.data)
        asked.is_valid(raise_exception=True)
        undo_choice.choose(region, author=request.user.get_username(), **asked.validated_data)
        return Response(asked.validated_data)


urlpatterns = [api_path("mirrors/<str:region>/deletes", DeleteUndoView.as_view(), "mirror-deletes")]

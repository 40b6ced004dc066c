"""`/api/confirmation` and `/api/unknown-files`."""

from rest_framework import serializers
from rest_framework.request import Request

from cluster.relay.node_views import NodeOwnedView
from rs3gw.backup import confirming, schedule_api, unknown_report
from rs3gw.backup.rehearsal import api as rehearsal_api
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.common.rest.api_paths import api_path
from rs3gw.people.core.roles import CONFIRM_NODE

serializer_of(
    confirming.Effects,
    "ConfirmationEffects",
    expiring_objects="Current objects that lifecycle rules would expire now.",
    expiring_versions="Older versions that lifecycle rules and history would delete now.",
    expiring_buckets="The buckets that hold them.",
    is_count_complete="False if there were too many objects to check all of them.",
    waiting_changes="Changes that would be sent, by region or S3 endpoint.",
    local_changes="Changes of buckets and objects on this node since it became unconfirmed.",
    local_deletes="The deletes among them.",
    waiting_notifications="Notifications that would be sent.",
    open_jobs="Jobs that would continue.",
    storage_classes="Storage classes in which the node would write and delete.",
)
StatusSerializer = serializer_of(
    confirming.Status,
    "Confirmation",
    cause="`restored`, `copied` or `rehearsal`; empty if the node is confirmed.",
    reason="Why the node is unconfirmed.",
    since="When it became unconfirmed.",
    obstacle="Why the other nodes of its region do not confirm it, or why nobody can.",
    original_runs_at="The cluster address at which the original answers; empty if it does not.",
    summary="The effects in sentences.",
    undone="What going back in time undoes, and what other regions send again, in sentences.",
)


class ConfirmSerializer(Serializer):
    """The confirmation of a node."""

    force = serializers.BooleanField(
        default=False, help_text="Confirm the node although the original still answers."
    )


class ConfirmationView(NodeOwnedView):
    access = Access(read=ANY_LOGIN, change=CONFIRM_NODE)

    @operation("confirmation", answer=StatusSerializer)
    def get(self, request: Request) -> confirming.Status:
        """Show whether this node is confirmed, and what a confirmation would start."""
        return confirming.status()

    @operation("confirmation_confirm", body=ConfirmSerializer, answer=StatusSerializer)
    def post(self, request: Request, data: Data) -> confirming.Status:
        """Confirm that this restored or copied node replaces the original."""
        confirming.confirm(author=request.user.get_username(), is_forced=data["force"])
        return confirming.status()


UnknownFilesSerializer = serializer_of(
    unknown_report.UnknownFiles,
    "UnknownFiles",
    examples="The paths of the first files.",
    unsearched="Places that were not searched yet; nothing is deleted there.",
)


class DeleteUnknownFilesSerializer(Serializer):
    """The decision to delete a node's unknown files."""

    files = serializers.IntegerField(min_value=0, help_text="Their number, as it was shown.")


class UnknownFilesView(NodeOwnedView):
    access = Access(read="cluster.view_node")

    @operation("unknown_files", answer=UnknownFilesSerializer)
    def get(self, request: Request) -> unknown_report.UnknownFiles:
        """Show the files that this node keeps although its index does not know them."""
        return unknown_report.report()


class DeleteUnknownFilesView(NodeOwnedView):
    access = Access(change=CONFIRM_NODE)

    @operation(
        "unknown_files_delete", body=DeleteUnknownFilesSerializer, answer=UnknownFilesSerializer
    )
    def post(self, request: Request, data: Data) -> unknown_report.UnknownFiles:
        """Delete the unknown files permanently, in the background."""
        return unknown_report.delete(files=data["files"])


urlpatterns = [
    *rehearsal_api.urlpatterns,
    *schedule_api.urlpatterns,
    api_path("unknown-files", UnknownFilesView.as_view(), "unknown-files"),
    api_path("unknown-files/delete", DeleteUnknownFilesView.as_view(), "unknown-files-delete"),
    api_path("confirmation", ConfirmationView.as_view(), "confirmation"),
]

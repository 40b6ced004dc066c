"""`/api/rehearsal`."""

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from rs3gw.backup.rehearsal import object_check
from rs3gw.backup_status import rehearsal_report
from rs3gw.backup_status.rehearsal_report import Rehearsal
from rs3gw.common.rest.api_access import Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.common.rest.api_paths import api_path

RehearsalSerializer = serializer_of(
    Rehearsal,
    backup="The backup that was restored.",
    importing_buckets="The buckets of which it lacks objects that an import had not copied yet.",
    backup_problem="Why that backup is incomplete, whatever the check finds; empty if it is not.",
    serving_after_seconds="The restore and the first start, without the pause between them.",
    check_state="`not_started`, `running`, `stopped` or `done`.",
    total_objects="Each version counts as an object.",
    undecrypted_objects="Objects with SSE-C, of which only the stored bytes were checked.",
    unreadable="Up to 100 of the unreadable objects.",
    next_cursor="The `cursor` for further ones; null if there are none.",
)


class UnreadablePageSerializer(Serializer):
    """A page of the unreadable objects."""

    cursor = serializers.IntegerField(min_value=0, default=0, help_text="A `next_cursor`.")


class RehearsalView(APIView):
    access = Access(read=object_check.VIEW_PERMISSION)

    @operation("rehearsal", query=UnreadablePageSerializer, answer=RehearsalSerializer)
    def get(self, request: Request, data: Data) -> Rehearsal:
        """Show whether this node is a rehearsal, how long it took to serve, and its check."""
        return rehearsal_report.current(data["cursor"])


class CheckView(APIView):
    access = Access(change=object_check.PERMISSION)

    @operation("rehearsal_check", answer=RehearsalSerializer)
    def post(self, request: Request) -> Rehearsal:
        """Read every object of this rehearsal in the background; a running check goes on."""
        object_check.start()
        return rehearsal_report.current()


class StopView(APIView):
    access = Access(change=object_check.PERMISSION)

    @operation("rehearsal_stop", answer=RehearsalSerializer)
    def post(self, request: Request) -> Rehearsal:
        """Stop the check of this rehearsal's objects."""
        object_check.stop()
        return rehearsal_report.current()


urlpatterns = [
    api_path("rehearsal", RehearsalView.as_view(), "rehearsal"),
    api_path("rehearsal/check", CheckView.as_view(), "rehearsal-check"),
    api_path("rehearsal/stop", StopView.as_view(), "rehearsal-stop"),
]

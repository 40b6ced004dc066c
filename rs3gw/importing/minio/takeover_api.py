"""The REST endpoints with which an admin follows and completes a takeover of MinIO's drives.

In a *takeover*, a node copies the object versions on the drives of a stopped MinIO into rs3gw
("here"). A version is *settled* once MinIO's files of it are no longer needed: its copy is verified
or repaired, or a client has deleted or overwritten it.

- `/api/takeover/` reports the progress, and lists the versions that are not settled.
- `/api/takeover/check/` starts the *check*, a job that tries those versions again.
- `/api/takeover/remove-files/` previews (GET) or starts (POST) the *removal*, a job that deletes
  MinIO's files.

Both jobs are returned as a `HealingJob`, the model that a node's repair jobs use too. Only one node
has the drives. So each view is a `NodeOwnedView`, which forwards a request with `?node=NAME` to
that node. The docstrings of the serializers and methods appear in the OpenAPI schema.
"""

from rest_framework import serializers
from rest_framework.request import Request

from cluster.relay.node_views import NodeOwnedView
from replication.models import HealingJob
from replication.repair.api.healing import JobSerializer
from rs3gw.common.rest.api_access import Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.common.rest.api_paths import api_path
from rs3gw.importing.minio import takeover_report
from rs3gw.importing.minio.takeover_report import (
    LISTED_MAX,
    Decision,
    TakeoverReport,
    VersionCount,
    VersionState,
)
from rs3gw.importing.takeover import file_removal, removal_plan
from rs3gw.importing.takeover.removal_plan import RemovalPlan
from rs3gw.people.core.roles import ADMIN_ONLY

# `serializer_of(dataclass, name, **help_texts)` builds a serializer with all fields of a dataclass,
# under that name in the OpenAPI schema. It also remembers the serializer for later calls. So the
# first two calls only give schema names to two dataclasses that are nested in `TakeoverReport`.
serializer_of(VersionCount, "TakeoverVersionCount")
serializer_of(VersionState, "TakeoverVersionState")
ReportSerializer = serializer_of(
    TakeoverReport,
    "TakeoverReport",
    stage="none, copying, checking, incomplete, wrong, minio_has_run, done or removed.",
    unsettled=f"Up to {LISTED_MAX:,} versions of each state that is not settled.",
    repaired=f"Up to {LISTED_MAX:,} versions that were wrong or missing, and are right now.",
    left_count="How many files and folders the last removal has left on the drives.",
    left_files=f"The first {removal_plan.LEFT_NAMED_MAX:,} of them, by their paths on a drive.",
)
PlanSerializer = serializer_of(
    RemovalPlan,
    "TakeoverRemovalPlan",
    versions="How many versions would lose their files on MinIO's drives.",
    replaced_versions="How many of those clients had deleted or overwritten here before the check.",
    stays="What would be left, in sentences.",
    obstacle="Why the removal cannot start; empty if it can.",
)


class TakeoverPageSerializer(Serializer):
    """Which of the versions to list."""

    offset = serializers.IntegerField(
        default=0, min_value=0, max_value=2**40, help_text="Skip so many versions of each state."
    )


class TakeoverCheckSerializer(Serializer):
    """A decision to go with the check."""

    # A version is "unexplained" if MinIO's drives have it but rs3gw does not. Either the import of
    # release 0.5.0 has missed it, or a client has deleted it since. The choices are "fetch" and
    # "drop".
    unexplained = serializers.ChoiceField(
        choices=[decision.value for decision in Decision],
        required=False,
        help_text="For versions that are not here, and that clients may have deleted: fetch "
        "copies them, and drop counts them as deleted.",
    )


# In the views below, `Access` names the permission for GET (`read`) and for POST (`change`).
# `@operation` takes the operation's ID in the schema. It validates the request's `query` or `body`,
# passes the values to the method as `data`, and serializes the method's result with `answer`.
class TakeoverView(NodeOwnedView):
    access = Access(read=ADMIN_ONLY)

    @operation("takeover_show", query=TakeoverPageSerializer, answer=ReportSerializer)
    def get(self, request: Request, data: Data) -> TakeoverReport:
        """Show how far the takeover of MinIO's drives is, and which versions are not verified."""
        return takeover_report.current(data["offset"])


class CheckView(NodeOwnedView):
    access = Access(change=ADMIN_ONLY)

    @operation("takeover_check", body=TakeoverCheckSerializer, answer=JobSerializer)
    def post(self, request: Request, data: Data) -> HealingJob:
        """Check the versions again that are wrong, missing or unverified, and repair them."""
        decision = Decision(data["unexplained"]) if "unexplained" in data else None
        return takeover_report.start_check(unexplained=decision, author=request.user.get_username())


class RemovalView(NodeOwnedView):
    access = Access(read=ADMIN_ONLY, change=ADMIN_ONLY)

    @operation("takeover_plan_removal", answer=PlanSerializer)
    def get(self, request: Request) -> RemovalPlan:
        """Show which of MinIO's files a removal would delete, and which it would leave."""
        return removal_plan.current()

    @operation("takeover_remove_files", answer=JobSerializer)
    def post(self, request: Request) -> HealingJob:
        """Start or resume the job that deletes MinIO's files. MinIO cannot be used afterwards."""
        return file_removal.start(request.user.get_username())


urlpatterns = [
    api_path("takeover/", TakeoverView.as_view(), name="takeover"),
    api_path("takeover/check/", CheckView.as_view(), name="takeover-check"),
    api_path("takeover/remove-files/", RemovalView.as_view(), name="takeover-remove-files"),
]

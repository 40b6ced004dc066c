"""`/api/held-changes/`: changes from a mirror's other region that need approval here."""

from rest_framework.request import Request
from rest_framework.views import APIView

from replication.regions.standby import approvals, held_changes
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Serializer, operation, serializer_of
from rs3gw.common.rest.api_paths import api_path

HeldChangeSerializer = serializer_of(
    held_changes.HeldChange,
    id="Names exactly this change; a later change of the same setting has another ID.",
    region="The region that sent it.",
    kind="history, versioning, object_lock, delete_guard, lifecycle, lock, deletion or "
    "key_deletion.",
    encryption_key="For a key_deletion, which has no bucket: ACCOUNT/NAME.",
    description="What an approval does.",
    author="Who made the change in that region, if known.",
    state="waiting, approved or rejected. A rejected change can still be approved. "
    "A deleted bucket that is kept waits for nobody; rejecting brings it back.",
)


class HeldChangesSerializer(Serializer):
    """Changes that wait for approval, and those that were rejected."""

    results = HeldChangeSerializer(many=True)


class HeldChangesView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("held_changes_list", answer=HeldChangesSerializer)
    def get(self, request: Request) -> object:
        """List the weaker settings and deleted buckets that need an admin's approval here."""
        return {"results": approvals.list_all()}


class ApproveView(APIView):
    access = Access(change=approvals.PERMISSION)

    @operation("held_changes_approve", answer=HeldChangeSerializer)
    def post(self, request: Request, change_id: str) -> object:
        """Let a held change take effect in this region."""
        return approvals.approve(change_id, author=request.user.get_username())


class RejectView(APIView):
    access = Access(change=approvals.PERMISSION)

    @operation("held_changes_reject", answer=HeldChangeSerializer)
    def post(self, request: Request, change_id: str) -> object:
        """Keep the bucket as it is in this region, or bring back a deleted one that is kept."""
        return approvals.reject(change_id, author=request.user.get_username())


urlpatterns = [
    api_path("held-changes/", HeldChangesView.as_view(), "held-changes"),
    api_path("held-changes/<str:change_id>/approve/", ApproveView.as_view(), "held-change-approve"),
    api_path("held-changes/<str:change_id>/reject/", RejectView.as_view(), "held-change-reject"),
]

"""`/api/checklist`: whether the region is ready for production."""

from rest_framework.request import Request
from rest_framework.views import APIView

from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import operation, serializer_of
from rs3gw.conditions.findings.assessment import assess
from rs3gw.console.checklist import checklist_items
from rs3gw.console.checklist.checklist_items import Checklist, ChecklistItem

serializer_of(
    ChecklistItem,
    id="tls, cluster_tls, durability, second_site, backup, alerts, second_factor or drill; "
    "with single sign-on also sign_on_lapse.",
    is_done="Whether it is true now. Dismissing an item does not change this.",
    advice="What is missing; empty when it is done.",
    command="The command to run next, or the settings to give each node.",
    note="A risk that remains although it is done; else empty.",
)
ChecklistSerializer = serializer_of(Checklist, is_ready="Whether each item is done or dismissed.")


def _current() -> Checklist:
    state = assess()
    return checklist_items.current(state.copies, state.present_findings)


class ChecklistView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("checklist", answer=ChecklistSerializer)
    def get(self, request: Request) -> Checklist:
        """Show what this region still needs for production."""
        return _current()


class DismissView(APIView):
    access = Access(change=checklist_items.PERMISSION)

    @operation("checklist_dismiss", answer=ChecklistSerializer)
    def post(self, request: Request, item: str) -> Checklist:
        """Dismiss an item for the whole region."""
        checklist_items.set_dismissed(item, is_dismissed=True, author=request.user.get_username())
        return _current()


class RestoreView(APIView):
    access = Access(change=checklist_items.PERMISSION)

    @operation("checklist_restore", answer=ChecklistSerializer)
    def post(self, request: Request, item: str) -> Checklist:
        """Bring a dismissed item back."""
        checklist_items.set_dismissed(item, is_dismissed=False, author=request.user.get_username())
        return _current()

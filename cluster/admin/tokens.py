"""Admin pages of join tokens, and the approval of nodes that use them."""

from collections.abc import Callable
from typing import Any

from django import forms
from django.contrib import admin, messages
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse
from django.urls import reverse
from django.utils.safestring import SafeString

from cluster.models import JoinToken
from cluster.services import join_notices, join_tokens
from cluster.services.errors import ClusterConflict
from rs3gw.common.web.admin import ServiceModelAdmin, badge, secret_page

TONES = {"open": "info", "waiting": "warn", "approved": "ok", "used": "ok", "refused": "bad"}
LIFETIMES = [("3600", "An hour"), ("86400", "A day"), ("604800", "A week"), ("2592000", "30 days")]


class JoinTokenForm(forms.ModelForm):  # type: ignore[type-arg]
    lifetime = forms.ChoiceField(
        label="Valid for",
        choices=LIFETIMES,
        initial="86400",
        help_text="The new node must be started and approved within this time.",
    )

    class Meta:
        model = JoinToken
        fields = ["is_preapproved"]
        help_texts = {"is_preapproved": "The node joins without waiting for approval."}


@admin.register(JoinToken)
class JoinTokenAdmin(ServiceModelAdmin):
    form = JoinTokenForm
    list_display = [
        "token_id",
        "status",
        "node_id",
        "address",
        "version",
        "fingerprint",
        "created_by",
        "expires_at",
        "changed_by",
    ]
    list_filter = ["state"]
    search_fields = ["token_id", "node_id", "address", "created_by"]
    search_help_text = "Search by token, node, address or creator"
    actions = ["approve", "refuse", "revoke"]

    @admin.display(description="state", ordering="state")
    def status(self, row: JoinToken) -> SafeString:
        state = join_tokens.display_state(row)
        shown = "Waiting for approval" if state == "waiting" else state.capitalize()
        return badge(shown, TONES.get(state, "off"))

    def get_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        if obj is None:
            return ["lifetime", "is_preapproved"]
        return [*self.list_display, "is_preapproved", "created_at", "changed_at"]

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        return self.get_fields(request, obj) if obj else []

    def has_add_permission(self, request: HttpRequest) -> bool:
        return self.has_manage_permission(request)

    def has_change_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        return False

    def has_delete_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        return False

    def has_manage_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("cluster.change_jointoken")

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:  # noqa: FBT001
        row, text = join_tokens.create(
            lifetime_seconds=float(form.cleaned_data["lifetime"]),
            is_preapproved=form.cleaned_data["is_preapproved"],
            author=request.user.get_username(),
        )
        self.adopt(obj, row)
        request.new_token = text  # type: ignore[attr-defined]

    def response_add(
        self, request: HttpRequest, obj: Any, post_url_continue: str | None = None
    ) -> HttpResponse:
        text = request.new_token  # type: ignore[attr-defined]
        context = {
            "title": "New join token",
            "intro": (
                "Install rs3gw on the new machine, and run the command there as root. "
                f"{'' if obj.is_preapproved else 'Then approve the node under Nodes. '}"
                f"The token works once, until {obj.expires_at:%Y-%m-%d %H:%M} UTC. "
                f"{join_notices.for_any_node()}"
            ).strip(),
            "values": [
                ("Command", f"rs3gw setup --systemd {text}"),
                ("Or in a folder, without a service", f"rs3gw setup {text} && rs3gw serve"),
                ("Token", text),
            ],
            "continue_url": reverse("admin:cluster_jointoken_changelist"),
        }
        return secret_page(request, self.admin_site, context)

    @admin.action(description="Approve the waiting node", permissions=["manage"])
    def approve(self, request: HttpRequest, queryset: QuerySet[JoinToken]) -> None:
        self._apply_to_each(
            request,
            queryset,
            join_tokens.approve,
            "Approved {node}. It joins within a few seconds.",
        )

    @admin.action(description="Refuse the waiting node", permissions=["manage"])
    def refuse(self, request: HttpRequest, queryset: QuerySet[JoinToken]) -> None:
        self._apply_to_each(request, queryset, join_tokens.refuse, "Refused {node}.")

    @admin.action(description="Revoke", permissions=["manage"])
    def revoke(self, request: HttpRequest, queryset: QuerySet[JoinToken]) -> None:
        self._apply_to_each(request, queryset, join_tokens.revoke, "Revoked the token {token}.")

    def _apply_to_each(
        self,
        request: HttpRequest,
        queryset: QuerySet[JoinToken],
        change: Callable[..., JoinToken],
        success_text: str,
    ) -> None:
        author = request.user.get_username()
        for row in queryset:
            try:
                change(row.token_id, author=author)
            except ClusterConflict as error:
                self.message_user(request, error.message, messages.ERROR)
            else:
                self.message_user(
                    request, success_text.format(node=row.node_id, token=row.token_id)
                )

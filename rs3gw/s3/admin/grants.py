"""Grants in the admin: which accounts may replicate to which regions through S3."""

from typing import Any

from django import forms
from django.contrib import admin, messages
from django.db.models import F, QuerySet
from django.http import HttpRequest, HttpResponse

from replication.log.errors import ControlError
from replication.models import ReplicationGrant
from replication.regions.agreed import grant_rows
from replication.regions.grants import services
from replication.regions.grants.admin import buckets_text, origin_text
from replication.regions.grants.core import ROOT
from rs3gw.common.web.admin import ServiceModelAdmin, truncated_cell
from rs3gw.s3.models import S3User


class PatternsField(forms.CharField):
    """Bucket names and patterns, one a line."""

    widget = forms.Textarea(attrs={"rows": 4, "spellcheck": "false"})

    def prepare_value(self, value: Any) -> Any:
        return "\n".join(value) if isinstance(value, list) else value

    def clean(self, value: Any) -> Any:
        return str(super().clean(value)).replace(",", " ").split()


class ReplicationGrantForm(forms.ModelForm):  # type: ignore[type-arg]
    buckets = PatternsField(
        label="Existing buckets",
        required=False,
        help_text="Only for an S3 endpoint: one name per line, or a pattern such as acme-*. The "
        "team can always name a bucket that does not exist there yet.",
    )

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        if "account" in self.fields:
            accounts = S3User.objects.filter(account_id=F("user_id")).exclude(user_id=ROOT)
            self.fields["account"] = _choice_field(
                list(accounts.values_list("user_id", flat=True)),
                "It may name the region in PutBucketReplication. The team root needs no grant.",
            )
            self.fields["account"].label = "Team"
            self.fields["region"] = _choice_field(
                services.usable_regions(ROOT),
                "A paired region decides itself which of its buckets the team may use.",
            )


def _choice_field(names: list[str], help_text: str) -> forms.ChoiceField:
    choices = [("", "Choose …"), *((name, name) for name in names)]
    return forms.ChoiceField(choices=choices, help_text=help_text)


@admin.register(ReplicationGrant)
class ReplicationGrantAdmin(ServiceModelAdmin):
    nouns = ("grant", "grants")
    list_title = "grants"
    form = ReplicationGrantForm
    delete_confirmation_template = "replication/revoke_grant.html"
    list_display = ["account", "region", "usable_buckets", "origin"]
    search_fields = ["account", "region"]
    search_help_text = "Search by team or region"

    def get_queryset(self, request: HttpRequest) -> QuerySet[ReplicationGrant]:
        return grant_rows.grants()

    @admin.display(description="Buckets that it may name")
    def usable_buckets(self, grant: ReplicationGrant) -> str:
        return truncated_cell(buckets_text(grant), 400)

    @admin.display(description="Granted", ordering="granted_at")
    def origin(self, grant: ReplicationGrant) -> str:
        return origin_text(grant)

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> list[str]:
        return ["account", "region", "origin", "usable_buckets"] if obj else []

    def get_fields(self, request: HttpRequest, obj: Any = None) -> list[Any]:
        if obj is None:
            return ["account", "region", "buckets"]
        fields = list(self.get_readonly_fields(request, obj))
        if services.is_s3_endpoint_grant(obj) and self.has_change_permission(request, obj):
            fields.append("buckets")
        return fields

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:  # noqa: FBT001
        if not change and services.find(account=obj.account, region=obj.region):
            raise ControlError(f"{obj.account} has a grant for {obj.region} already. Change that.")
        saved = services.grant(
            account=obj.account,
            region=obj.region,
            buckets=obj.buckets,
            author=request.user.get_username(),
        )
        self.adopt(obj, saved)

    def delete_view(
        self, request: HttpRequest, object_id: str, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """List the rules that depend on the grant on the confirmation page."""
        grant = self.get_object(request, object_id)
        rules = services.dependent_rules(grant) if grant else []
        context = {"title": "Revoke the grant?", "rules": rules, **(extra_context or {})}
        return super().delete_view(request, object_id, context)

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        stopped = services.revoke(
            account=obj.account,
            region=obj.region,
            keeps_rules="keeps_rules" in request.POST,
            author=request.user.get_username(),
        )
        self.log_deleted(request, obj)
        if stopped:
            messages.warning(request, f"Turned off these rules: {', '.join(stopped)}.")

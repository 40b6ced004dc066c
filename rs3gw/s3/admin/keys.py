"""Access keys in the admin. Services create, disable and delete them; a secret is shown once."""

from typing import Any

from django import forms
from django.contrib import admin, messages
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse
from django.utils.html import format_html
from django.utils.safestring import SafeString

from rs3gw.common import clock
from rs3gw.common.web.admin import ServiceModelAdmin, badge, secret_page
from rs3gw.common.web.limited_filters import LimitedValuesFilter
from rs3gw.common.web.results import show_result
from rs3gw.s3 import new_key_details
from rs3gw.s3.accounts import access_keys
from rs3gw.s3.admin import access_warnings, policy_warnings
from rs3gw.s3.admin.addresses import admin_url
from rs3gw.s3.admin.forms import PolicyField
from rs3gw.s3.core.policies.review import review
from rs3gw.s3.models import AccessKey, S3User


def show_secret(request: HttpRequest, key: AccessKey, secret: str, more: str = "") -> HttpResponse:
    for warning in access_warnings.about_keys([key]):
        messages.warning(request, warning)
    intro = "Enter these in the application that will use the key. The secret is not shown again."
    context = {
        "title": "New access key",
        "intro": f"{intro} {more}",
        "values": new_key_details.for_page(request, key.access_key_id, secret),
        "continue_url": admin_url("access-user", user=key.owner),
    }
    return secret_page(request, admin.site, context)


class AccessKeyForm(forms.ModelForm):  # type: ignore[type-arg]
    user = forms.ModelChoiceField(
        queryset=S3User.objects.all(),
        to_field_name="user_id",
        initial="root",
        empty_label=None,
        help_text="The team or user that the key belongs to.",
    )
    policy = PolicyField(
        required=False, help_text="Optional JSON. Limits the key to a part of what its user may do."
    )

    class Meta:
        model = AccessKey
        fields = ["name"]


@admin.register(AccessKey)
class AccessKeyAdmin(ServiceModelAdmin):
    form = AccessKeyForm
    list_display = [
        "access_key_id",
        "name",
        "owner",
        "status",
        "created_at",
        "ends_at",
        "last_used_at",
    ]
    list_filter = ["is_enabled", ("owner", LimitedValuesFilter)]
    search_fields = ["access_key_id", "name", "owner"]
    search_help_text = "Search by id, name or owner"
    actions = ["disable", "enable"]

    @admin.display(description="State", ordering="is_enabled")
    def status(self, key: AccessKey) -> SafeString:
        state = badge("Enabled", "ok") if key.is_enabled else badge("Disabled", "bad")
        if key.is_enabled and key.has_ended(clock.utcnow()):
            state = badge("Ended", "off")
        return format_html("{} {}", state, policy_warnings.warning_badge([review(key.policy)]))

    def warnings(self, key: AccessKey) -> SafeString:
        return policy_warnings.warning_notices(review(key.policy))

    def get_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        return self.get_readonly_fields(request, obj) or ["name", "user", "policy"]

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        if obj is None:
            return []
        return [
            *self.list_display,
            "policy",
            *(["warnings"] if review(obj.policy).warnings else []),
        ]

    def has_change_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        return False

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("s3.change_accesskey")

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:  # noqa: FBT001
        key, secret = access_keys.create_access_key(
            name=obj.name,
            owner=form.cleaned_data["user"].user_id,
            policy=obj.policy,
            author=request.user.get_username(),
        )
        self.adopt(obj, key)
        for warning in review(key.policy).warnings:
            messages.warning(request, warning)
        request.new_secret = secret  # type: ignore[attr-defined]

    def response_add(
        self, request: HttpRequest, obj: Any, post_url_continue: str | None = None
    ) -> HttpResponse:
        return show_secret(request, obj, request.new_secret)  # type: ignore[attr-defined]

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        access_keys.delete_access_key(obj, author=request.user.get_username())
        self.log_deleted(request, obj)

    @admin.action(description="Disable", permissions=["operate"])
    def disable(self, request: HttpRequest, queryset: QuerySet[AccessKey]) -> None:
        for key in queryset:
            access_keys.disable_access_key(key, author=request.user.get_username())
        messages.success(request, f"Disabled {len(queryset)}. Other nodes follow within seconds.")

    @admin.action(description="Enable again", permissions=["operate"])
    def enable(self, request: HttpRequest, queryset: QuerySet[AccessKey]) -> None:
        for key in queryset:
            access_keys.enable_access_key(key, author=request.user.get_username())
        show_result(request, f"Enabled {len(queryset)}.", access_warnings.about_keys(queryset))

"""Accounts and users in the admin. Services create, change, disable and delete them."""

from functools import partial
from typing import Any

from django.contrib import admin
from django.db.models import Count, OuterRef, QuerySet, Subquery
from django.db.models.functions import Coalesce
from django.http import HttpRequest, HttpResponseRedirect
from django.utils.html import format_html
from django.utils.safestring import SafeString

from rs3gw.common.web.admin import ServiceModelAdmin, badge, table
from rs3gw.common.web.results import apply_to_selected
from rs3gw.s3.accounts import users
from rs3gw.s3.admin import access_warnings, policy_warnings
from rs3gw.s3.admin.addresses import admin_url
from rs3gw.s3.admin.forms import NEW_NAME, NEW_TEXT, POLICY_PREFIX, NewUserForm, user_form_class
from rs3gw.s3.models import AccessKey, S3User
from rs3gw.storage.quota_fields import QUOTA_FIELDS


@admin.register(S3User)
class S3UserAdmin(ServiceModelAdmin):
    list_title = "teams and users"
    form = NewUserForm
    list_display = ["user_id", "account", "display_name", "email", "keys", "status"]
    list_filter = ["is_enabled"]
    search_fields = ["user_id", "account_id", "display_name", "email"]
    search_help_text = "Search by name, team or e-mail"
    actions = ["disable", "enable"]
    fixed_fields = ["user_id", "account", "status", "keys", "created_at"]

    def get_queryset(self, request: HttpRequest) -> QuerySet[S3User]:
        keys = AccessKey.objects.filter(owner=OuterRef("user_id")).order_by().values("owner")
        counts = keys.annotate(count=Count("pk")).values("count")
        rows: QuerySet[S3User] = super().get_queryset(request)
        return rows.annotate(key_count=Coalesce(Subquery(counts), 0))

    @admin.display(description="Team", ordering="account_id")
    def account(self, user: S3User) -> str:
        return "a team itself" if user.is_account() else user.account_id

    @admin.display(description="Access keys", ordering="key_count")
    def keys(self, user: S3User) -> SafeString:
        count = user.key_count  # type: ignore[attr-defined]
        return format_html(
            '<a href="{}">{}</a> <a href="{}">New key</a>',
            admin_url("s3_accesskey_changelist", owner__exact=user.user_id),
            "1 key" if count == 1 else f"{count} keys",
            admin_url("s3_accesskey_add", user=user.user_id),
        )

    @admin.display(description="State", ordering="is_enabled")
    def status(self, user: S3User) -> SafeString:
        return badge("Enabled", "ok") if user.is_enabled else badge("Disabled", "bad")

    @admin.display(description="Policies")
    def policy_texts(self, user: S3User) -> SafeString:
        return table(["Name", "Text"], sorted(user.policies.items()), "none")

    def get_form(
        self,
        request: HttpRequest,
        obj: Any = None,
        change: bool = False,  # noqa: FBT001, FBT002
        **kwargs: Any,
    ) -> Any:
        if obj is not None and self.has_change_permission(request, obj):
            kwargs["form"] = user_form_class(obj)
        return super().get_form(request, obj, change=change, **kwargs)

    def get_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        if obj is None:
            return ["user_id", "account", "display_name", "email"]
        if not self.has_change_permission(request, obj):
            return [*self.fixed_fields, "display_name", "email", "policy_texts"]
        areas = [f"{POLICY_PREFIX}{name}" for name in sorted(obj.policies)]
        by_kind = QUOTA_FIELDS if obj.is_account() else ["groups", "attached_policies"]
        return [*self.fixed_fields, "display_name", "email", *by_kind, *areas, NEW_NAME, NEW_TEXT]

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        if obj is None:
            return []
        if not self.has_change_permission(request, obj):
            return self.get_fields(request, obj)
        return self.fixed_fields

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:  # noqa: FBT001
        author = request.user.get_username()
        values = form.cleaned_data
        if not change:
            account = values["account"]
            saved = users.create_user(
                user_id=values["user_id"] or None,
                display_name=values["display_name"],
                email=values["email"],
                account_id=account.user_id if account else "",
                author=author,
            )
            self.adopt(obj, saved)
            return
        plain = ("display_name", "email", "groups", "attached_policies")
        fields = {name: values[name] for name in plain if name in form.changed_data}
        quota = form.changed_quota() if obj.is_account() else None
        if fields or quota:
            users.update_user(obj, **fields, quota=quota, author=author)
        for name, text in form.changed_policies().items():
            if text:
                users.put_user_policy(obj, name, text, author=author)
            else:
                users.delete_user_policy(obj, name, author=author)

    def warnings_about(self, row: Any) -> list[str]:
        return policy_warnings.about_inline_policies(users.get_user(row.user_id))

    def response_post_save_change(self, request: HttpRequest, obj: Any) -> HttpResponseRedirect:
        return HttpResponseRedirect(admin_url("access-user", user=obj.user_id))

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        users.delete_user(obj, author=request.user.get_username())
        self.log_deleted(request, obj)

    def has_operate_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("s3.change_s3user")

    @admin.action(description="Disable", permissions=["operate"])
    def disable(self, request: HttpRequest, queryset: QuerySet[S3User]) -> None:
        disable = partial(users.update_user, is_enabled=False)
        apply_to_selected(request, queryset, disable, "disabled. Other nodes follow within seconds")

    @admin.action(description="Enable again", permissions=["operate"])
    def enable(self, request: HttpRequest, queryset: QuerySet[S3User]) -> None:
        apply_to_selected(
            request,
            queryset,
            partial(users.update_user, is_enabled=True),
            "enabled",
            warnings=lambda: access_warnings.about_users(user.user_id for user in queryset),
        )

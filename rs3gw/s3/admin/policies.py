"""Named policies and groups of S3 users in the admin."""

from typing import Any

from django import forms
from django.contrib import admin
from django.db.models import F
from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString

from rs3gw.common.web.admin import ServiceModelAdmin, badge, table, truncated_cell
from rs3gw.s3.accounts import groups_and_policies, iam_entities
from rs3gw.s3.accounts.core import iam_records
from rs3gw.s3.admin import policy_warnings
from rs3gw.s3.admin.forms import PolicyField, names_field, offer_only_usable
from rs3gw.s3.core.policies.review import review
from rs3gw.s3.core.policies.templates import describe_template_policy, policy_text, summarize
from rs3gw.s3.models import S3Group, S3Policy, S3User


class PolicyForm(forms.ModelForm):  # type: ignore[type-arg]
    document = PolicyField(
        label="JSON",
        initial=policy_text("read-only", "my-bucket"),
        help_text="An IAM policy. A change applies at once to all its users, groups and sessions.",
    )

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        if isinstance(field := self.fields.get("document"), PolicyField):
            field.stored = self.instance.document


class GroupForm(forms.ModelForm):  # type: ignore[type-arg]
    attached_policies = names_field(S3Policy.objects.all(), "Policies")
    members = names_field(S3User.objects.exclude(account_id=F("user_id")), "Members")

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.initial["members"] = groups_and_policies.members_by_group().get(self.instance.name, [])
        if field := self.fields.get("attached_policies"):
            account = iam_records.owner_of(self.instance.name)
            offer_only_usable(field, "policy", account, self.instance.attached_policies)


class _NamedAdmin(ServiceModelAdmin):
    """Rows that cannot be renamed. People who may not change them see `viewer_fields`."""

    search_fields = ["name"]
    search_help_text = "Search by name"
    viewer_fields: list[str]

    @admin.display(description="Name", ordering="name")
    def label(self, row: S3Group | S3Policy) -> str:
        return iam_entities.label_of("group" if isinstance(row, S3Group) else "policy", row.name)

    def get_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        return self.fields if self.has_change_permission(request, obj) else self.viewer_fields

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        return [*self.readonly_fields, "name"] if obj else self.readonly_fields


@admin.register(S3Policy)
class S3PolicyAdmin(_NamedAdmin):
    form = PolicyForm
    list_display = ["label", "allows"]
    fields = ["name", "document", "attached_to"]
    viewer_fields = ["name", "text", "attached_to"]
    readonly_fields = ["text", "attached_to", "warnings"]

    def get_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        name, *others = super().get_fields(request, obj)
        return [name, *(["warnings"] if obj and review(obj.document).warnings else []), *others]

    def has_change_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        is_of_account = obj is not None and iam_records.owner_of(obj.name)
        return not is_of_account and super().has_change_permission(request, obj)

    def warnings(self, policy: S3Policy) -> SafeString:
        return policy_warnings.warning_notices(review(policy.document))

    @admin.display(description="Permissions")
    def allows(self, policy: S3Policy) -> str:
        summary = describe_template_policy(policy.document) or truncated_cell(
            summarize(policy.document)
        )
        return format_html(
            "{} {}", policy_warnings.warning_badge([review(policy.document)]), summary
        )

    @admin.display(description="JSON")
    def text(self, policy: S3Policy) -> SafeString:
        return format_html('<pre class="json">{}</pre>', policy.document)

    def attached_to(self, policy: S3Policy) -> str:
        return ", ".join(groups_and_policies.policy_attachments(policy.name)) or "no user or group"

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:  # noqa: FBT001
        author = request.user.get_username()
        self.adopt(obj, groups_and_policies.put_policy(obj.name, obj.document, author=author))

    def warnings_about(self, row: Any) -> list[str]:
        return list(review(row.document).warnings)

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        groups_and_policies.delete_policy(obj.name, author=request.user.get_username())
        self.log_deleted(request, obj)


@admin.register(S3Group)
class S3GroupAdmin(_NamedAdmin):
    form = GroupForm
    list_display = ["label", "policy_names", "status"]
    fields = ["name", "attached_policies", "members", "is_enabled"]
    viewer_fields = ["name", "policy_names", "member_names", "status"]
    readonly_fields = [*viewer_fields[1:], "inline_policies"]

    def get_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        has_inline = obj and groups_and_policies.inline_policies_of(obj.name)
        return [*super().get_fields(request, obj), *(["inline_policies"] if has_inline else [])]

    def inline_policies(self, group: S3Group) -> SafeString:
        texts = groups_and_policies.inline_policies_of(group.name)
        return table(["Name", "Text"], sorted(texts.items()), "none")

    @admin.display(description="Policies")
    def policy_names(self, group: S3Group) -> str:
        names = [iam_entities.label_of("policy", name) for name in group.attached_policies]
        names += [f"{name} (inline)" for name in groups_and_policies.inline_policies_of(group.name)]
        return truncated_cell(", ".join(names), 2000)

    @admin.display(description="Members")
    def member_names(self, group: S3Group) -> str:
        return ", ".join(groups_and_policies.members_by_group().get(group.name, [])) or "–"

    @admin.display(description="State", ordering="is_enabled")
    def status(self, group: S3Group) -> SafeString:
        return badge("Enabled", "ok") if group.is_enabled else badge("Disabled", "off")

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:  # noqa: FBT001
        fields = {name: form.cleaned_data[name] for name in form.changed_data if name != "name"}
        self.adopt(
            obj,
            groups_and_policies.put_group(obj.name, **fields, author=request.user.get_username()),
        )

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        groups_and_policies.delete_group(obj.name, author=request.user.get_username())
        self.log_deleted(request, obj)

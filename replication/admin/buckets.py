"""Admin pages that create, list and delete buckets. A bucket in use has its page in `rs3gw.s3`."""

from collections.abc import Iterator
from typing import Any

from django import forms
from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.utils.html import format_html
from django.utils.http import urlencode
from django.utils.safestring import SafeString

from replication.log.admin.backpressure import BackpressureAdmin, BackpressureForm
from replication.log.errors import WriteIndeterminate
from replication.log.status.selectors import regions_by_bucket
from replication.log.writes import bucket_writes
from replication.regions.failover import bucket_copies
from rs3gw.common.web.admin import ServiceModelAdmin, badge, state_badge
from rs3gw.storage import selectors
from rs3gw.storage.core.bucket_name_rules import check_bucket_name
from rs3gw.storage.models import Bucket, BucketState

TONES = {
    BucketState.LIVE: "ok",
    BucketState.DELETED: "off",
    BucketState.DELETE_CONFLICT: "warn",
    BucketState.RENAMED: "warn",
    BucketState.INTERNAL: "off",
}


class BucketForm(forms.ModelForm):  # type: ignore[type-arg]
    """A new bucket."""

    name = forms.CharField(
        max_length=63,
        help_text="3 to 63 lower-case letters, digits, hyphens and dots. It cannot be changed.",
    )
    owner = forms.CharField(
        label="Team",
        max_length=64,
        initial="root",
        help_text="The team that the bucket belongs to.",
    )

    class Meta:
        model = Bucket
        fields = ["name", "owner"]

    def clean_name(self) -> str:
        """Check the name by S3's rules."""
        name = str(self.cleaned_data["name"])
        if problem := check_bucket_name(name):
            raise forms.ValidationError(problem)
        return name


class BucketStateFilter(admin.SimpleListFilter):
    """Hides deleted buckets by default."""

    title = "state"
    parameter_name = "state"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        return [("deleted", "Deleted"), ("renamed", "Hidden"), ("any", "Any")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Bucket]) -> QuerySet[Bucket]:
        if self.value() == "any":
            return queryset
        if self.value():
            return queryset.filter(state=self.value())
        return queryset.filter(state__in=selectors.SERVED_STATES)

    def choices(self, changelist: Any) -> Iterator[Any]:
        default, *others = super().choices(changelist)
        yield {**default, "display": "In use"}
        yield from others


def _bucket_page_url(bucket: Bucket, page: str) -> str:
    return f"{reverse(f'admin:{page}')}?{urlencode({'bucket': bucket.name})}"


@admin.register(Bucket)
class BucketAdmin(BackpressureAdmin, ServiceModelAdmin):
    list_title = "Buckets in detail"
    form = BucketForm
    action_form = BackpressureForm
    actions = ["set_backpressure"]
    list_display = ["name", "status", "owner", "region", "created_at", "contents"]
    list_select_related = ["usage"]
    list_filter = [BucketStateFilter]
    search_fields = ["name", "owner"]
    search_help_text = "Search by name or owner"
    fields = ["name", "owner"]
    readonly_fields = ["owner", "status", "region", "created_at", "incarnation"]

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        changelist = super().get_changelist_instance(request)
        lookup = bucket_copies.CopyLookup()
        for bucket in changelist.result_list:
            bucket.copy_status = lookup.status_of(bucket)
        return changelist

    @admin.display(description="State", ordering="state")
    def status(self, bucket: Bucket) -> SafeString:
        if bucket.state == BucketState.DELETE_CONFLICT:
            # Another node had not received the delete yet, or another region's rule still sends to
            # the bucket.
            return badge("Written to after it was deleted", "warn")
        if copy := getattr(bucket, "copy_status", None):
            return badge(copy.label, "warn" if copy.is_one_way else "off")
        return state_badge(bucket, "state", TONES)

    @admin.display(description="See also")
    def contents(self, bucket: Bucket) -> str:
        if bucket.state not in selectors.SERVED_STATES:
            return "–"
        links = '<a href="{}">Objects</a> · <a href="{}">Settings</a>'
        return format_html(
            links, _bucket_page_url(bucket, "browse"), _bucket_page_url(bucket, "bucket-settings")
        )

    def change_view(
        self,
        request: HttpRequest,
        object_id: str,
        form_url: str = "",
        extra_context: dict[str, Any] | None = None,
    ) -> HttpResponse:
        """Redirect to the bucket's page; show the record of a deleted or hidden bucket."""
        bucket = self.get_object(request, object_id)
        if bucket is None or bucket.state not in selectors.SERVED_STATES:
            return super().change_view(request, object_id, form_url, extra_context)
        is_post = request.method == "POST"
        is_allowed = self.has_change_permission if is_post else self.has_view_permission
        if not is_allowed(request, bucket):
            raise PermissionDenied
        if is_post:
            messages.warning(request, "Not saved: the form has moved. Make your change here.")
        page = _bucket_page_url(bucket, "bucket-settings")
        return HttpResponseRedirect(f"{page}&rollout=1#tab-replication")

    def get_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        return self.fields if obj is None else self.readonly_fields

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        return self.readonly_fields if obj else []

    def has_change_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        is_served = obj is None or obj.state in selectors.SERVED_STATES
        return is_served and super().has_change_permission(request, obj)

    def has_delete_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        is_served = obj is None or obj.state in selectors.SERVED_STATES
        return is_served and super().has_delete_permission(request, obj)

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:  # noqa: FBT001
        try:
            saved = bucket_writes.create_for_person(
                obj.name, obj.owner, request.user.get_username()
            )
        except WriteIndeterminate as error:
            messages.warning(request, error.message)
            saved = selectors.get_bucket(obj.name)
        self.adopt(obj, saved)

    def response_post_save_add(self, request: HttpRequest, obj: Any) -> HttpResponseRedirect:
        """Open the file browser of the new bucket."""
        return HttpResponseRedirect(_bucket_page_url(obj, "browse"))

    def delete_view(
        self, request: HttpRequest, object_id: str, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Ask for confirmation; offer to empty a bucket that has objects."""
        bucket = self.get_object(request, object_id)
        if request.method == "GET" and bucket and not selectors.is_bucket_empty(bucket):
            return HttpResponseRedirect(_bucket_page_url(bucket, "empty-bucket") + "&delete=1")
        regions = [] if bucket is None else regions_by_bucket([bucket.name]).get(bucket.name, [])
        context = {"copies_in": regions, **(extra_context or {})}
        return super().delete_view(request, object_id, context)

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        bucket_writes.delete_bucket(bucket=obj)
        self.log_deleted(request, obj)

    def response_delete(self, request: HttpRequest, obj_display: str, obj_id: Any) -> HttpResponse:
        """Return to the list of buckets."""
        super().response_delete(request, obj_display, obj_id)
        return HttpResponseRedirect(reverse("admin:buckets"))

"""Admin pages of buckets. They call the services that replicate each change."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from django import forms
from django.contrib import admin, messages
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.utils.html import format_html
from django.utils.http import urlencode
from django.utils.safestring import SafeString

from replication.log import bucket_writes, consistency
from replication.log.admin.backpressure import BackpressureAdmin, BackpressureForm
from replication.log.core.consistency import DEGRADE_SECONDS_MAX, BadConsistency
from replication.log.core.consistency import make as make_consistency
from replication.log.errors import WriteIndeterminate
from replication.log.selectors import regions_by_bucket
from replication.regions import conflicts
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.admin import ServiceModelAdmin, badge, state_badge, table
from rs3gw.common.web.form_fields import CountField
from rs3gw.storage import selectors
from rs3gw.storage.core.conflict_preferences import RULE_CHARS_MAX
from rs3gw.storage.core.names import check_bucket_name
from rs3gw.storage.core.resolution import ConflictResolution
from rs3gw.storage.models import Bucket, BucketState

TONES = {
    BucketState.LIVE: "ok",
    BucketState.DELETED: "off",
    BucketState.DELETE_CONFLICT: "warn",
    BucketState.RENAMED: "warn",
}
CONSISTENCY_FIELDS = ["write", "read", "degrade_after_seconds"]
STRATEGY_FIELDS = ["conflict_resolution", "conflict_resolver"]


class BucketForm(forms.ModelForm):  # type: ignore[type-arg]
    """A new bucket."""

    name = forms.CharField(
        max_length=63,
        help_text="3 to 63 lower-case letters, digits, hyphens and dots. It cannot be changed.",
    )
    owner = forms.CharField(
        max_length=64, initial="root", help_text="The account that the bucket belongs to."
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


class ChangeBucketForm(forms.ModelForm):  # type: ignore[type-arg]
    """The advanced settings of a bucket."""

    conflict_resolution = forms.ChoiceField(
        label="If two sites change the same object",
        required=False,
        choices=[
            (str(ConflictResolution.LAST_WRITE_WINS), "keep the newest"),
            (str(ConflictResolution.FIRST_WRITE_WINS), "keep the oldest"),
            (
                str(ConflictResolution.VECTOR_CLOCK_MERGE),
                "keep the newest, merge tags and metadata, and let a person decide",
            ),
            (str(ConflictResolution.CUSTOM), "let a resolver decide"),
        ],
    )
    conflict_resolver = forms.CharField(
        label="Resolver",
        required=False,
        max_length=RULE_CHARS_MAX,
        help_text=(
            "Only for the last choice: a rule such as 'region eu-west-1, us-east-1; largest', or "
            "the path of a function from RS3GW_CONFLICT_RESOLVERS."
        ),
    )
    write = forms.ChoiceField(
        label="A write succeeds when it is on",
        required=False,
        choices=[
            ("", "the region's default number of nodes"),
            ("async", "one node: fastest, copied afterwards (async)"),
            ("quorum", "most nodes: survives a lost node (quorum)"),
            ("sync", "every node: fails while one is down (sync)"),
        ],
    )
    read = forms.ChoiceField(
        label="A read asks",
        choices=[
            ("local", "one node: fastest, may miss the newest write (local)"),
            ("quorum", "most nodes: sees every quorum write (quorum)"),
        ],
    )
    degrade_after_seconds = CountField(
        label="If a node is down, keep accepting writes after",
        min_value=0,
        max_value=DEGRADE_SECONDS_MAX,
        help_text=(
            "In seconds; applies only if a write needs every node. With 0, writes wait until all "
            "nodes are back."
        ),
    )

    class Meta:
        model = Bucket
        fields: list[str] = []

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        modes = consistency.of(self.instance)
        self.initial.setdefault("write", str(modes.write or ""))
        self.initial.setdefault("read", str(modes.read))
        self.initial.setdefault("degrade_after_seconds", modes.degrade_after_seconds)
        # If a newer release has set the strategy, the fields stay empty and leave it unchanged.
        with suppress(Rs3gwError):
            strategy = conflicts.get_strategy(self.instance)
            self.initial.setdefault("conflict_resolution", str(strategy.kind))
            self.initial.setdefault("conflict_resolver", strategy.resolver)

    def changed_strategy(self) -> dict[str, str]:
        """Return kind and resolver of the conflict strategy; nothing if the user kept it."""
        kind = self.cleaned_data.get("conflict_resolution")
        if not kind or not set(STRATEGY_FIELDS) & set(self.changed_data):
            return {}
        return {"kind": kind, "resolver": self.cleaned_data.get("conflict_resolver", "")}

    def clean(self) -> dict[str, Any]:
        """Check that this node can apply the strategy, and that the modes fit together."""
        cleaned: dict[str, Any] = super().clean() or {}
        if strategy := self.changed_strategy():
            try:
                conflicts.check_strategy(**strategy)
            except Rs3gwError as error:
                self.add_error("conflict_resolver", error.message)
        if not self.errors:
            try:
                self.wanted = make_consistency(
                    cleaned["write"], cleaned["read"], cleaned["degrade_after_seconds"]
                )
            except BadConsistency as error:
                self.add_error("degrade_after_seconds", error.message)
        return cleaned


class ServedFilter(admin.SimpleListFilter):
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


def _page_of(bucket: Bucket, page: str) -> str:
    return f"{reverse(f'admin:{page}')}?{urlencode({'bucket': bucket.name})}"


@admin.register(Bucket)
class BucketAdmin(BackpressureAdmin, ServiceModelAdmin):
    form = BucketForm
    action_form = BackpressureForm
    actions = ["set_backpressure"]
    list_display = ["name", "status", "owner", "region", "created_at", "contents"]
    list_filter = [ServedFilter]
    search_fields = ["name", "owner"]
    search_help_text = "Search by name or owner"
    fields = ["name", "owner"]
    readonly_fields = [
        "write_mode",
        "strategy_in_force",
        "status",
        "region",
        "created_at",
        "incarnation",
        "contents",
        "backpressure",
    ]

    @admin.display(description="State", ordering="state")
    def status(self, bucket: Bucket) -> SafeString:
        if bucket.state == BucketState.DELETE_CONFLICT:
            # Another node had not received the delete yet, or another region's rule still sends to
            # the bucket.
            return badge("Written to after it was deleted", "warn")
        return state_badge(bucket, "state", TONES)

    @admin.display(description="See also")
    def contents(self, bucket: Bucket) -> SafeString:
        links = '<a href="{}">Objects</a> · <a href="{}">Versioning, lifecycle, quota, policy</a>'
        return format_html(links, _page_of(bucket, "browse"), _page_of(bucket, "bucket-settings"))

    @admin.display(description="Current write mode")
    def write_mode(self, bucket: Bucket) -> SafeString:
        wanted, now = consistency.of(bucket).write, consistency.write_mode(bucket)
        if wanted is not None and wanted != now:
            return badge(f"{now}, degraded from {wanted}", "bad")
        return badge(now, "off")

    @admin.display(description="Current conflict mode")
    def strategy_in_force(self, bucket: Bucket) -> str:
        return str(conflicts.get_rollout(bucket))

    @admin.display(description="Modes")
    def modes(self, bucket: Bucket) -> SafeString:
        """Show the form's values to people who may not change them."""
        rows = [
            (one.label, dict(getattr(one.field, "choices", ())).get(one.initial, one.initial))
            for one in ChangeBucketForm(instance=bucket)
        ]
        return table(["Setting", "Value"], rows, "")

    def get_form(
        self,
        request: HttpRequest,
        obj: Any = None,
        change: bool = False,  # noqa: FBT001, FBT002
        **kwargs: Any,
    ) -> Any:
        if obj is not None:
            kwargs["form"] = ChangeBucketForm
        return super().get_form(request, obj, change=change, **kwargs)

    def get_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        if obj is None:
            return self.fields
        may_change = self.has_change_permission(request, obj)
        modes = [*CONSISTENCY_FIELDS, *STRATEGY_FIELDS] if may_change else ["modes"]
        return [*modes, "owner", *self.readonly_fields]

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> list[str]:
        return ["modes", "owner", *self.readonly_fields] if obj else []

    def has_change_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        is_served = obj is None or obj.state in selectors.SERVED_STATES
        return is_served and super().has_change_permission(request, obj)

    def has_delete_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        is_served = obj is None or obj.state in selectors.SERVED_STATES
        return is_served and super().has_delete_permission(request, obj)

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:  # noqa: FBT001
        if change:
            author = request.user.get_username()
            bucket_writes.save_consistency(bucket=obj, wanted=form.wanted, author=author)
            if strategy := form.changed_strategy():
                conflicts.save_strategy(bucket=obj, **strategy, author=author)
            return
        try:
            saved = bucket_writes.create_bucket(name=obj.name, owner=obj.owner)
        except WriteIndeterminate as error:
            messages.warning(request, error.message)
            saved = selectors.get_bucket(obj.name)
        self.adopt(obj, saved)

    def response_post_save_add(self, request: HttpRequest, obj: Any) -> HttpResponseRedirect:
        """Open the file browser of the new bucket."""
        return HttpResponseRedirect(_page_of(obj, "browse"))

    def response_post_save_change(self, request: HttpRequest, obj: Any) -> HttpResponseRedirect:
        return HttpResponseRedirect(_page_of(obj, "bucket-settings"))

    def delete_view(
        self, request: HttpRequest, object_id: str, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Ask for confirmation; offer to empty a bucket that has objects."""
        bucket = self.get_object(request, object_id)
        if request.method == "GET" and bucket and not selectors.is_bucket_empty(bucket):
            return HttpResponseRedirect(_page_of(bucket, "empty-bucket") + "&delete=1")
        regions = [] if bucket is None else regions_by_bucket().get(bucket.name, [])
        context = {"copies_in": regions, **(extra_context or {})}
        return super().delete_view(request, object_id, context)

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        bucket_writes.delete_bucket(bucket=obj)
        self.log_deleted(request, obj)

    def response_delete(self, request: HttpRequest, obj_display: str, obj_id: Any) -> HttpResponse:
        """Return to the list of buckets."""
        super().response_delete(request, obj_display, obj_id)
        return HttpResponseRedirect(reverse("admin:buckets"))

"""Storage classes and their cost in the admin."""

from typing import Any

from django import forms
from django.contrib import admin
from django.http import HttpRequest
from django.urls import reverse
from django.utils.html import format_html

from replication.models import StorageClass
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import format_bytes
from rs3gw.common.web.admin import ServiceModelAdmin, badge, truncated_cell
from rs3gw.s3.tiers import classes, job_run

NEW_FIELDS = (*classes.LOCATION_FIELDS, "endpoint_class")
COST = ("stored", "moved", "read_back", "freed")


def _cached_cost(tier: Any) -> Any:
    """Return the cost of a class; the other nodes are asked only once for all columns."""
    if not hasattr(tier, "cost"):
        tier.cost = classes.cost(tier)
    return tier.cost


def _bytes_column(field: str, title: str) -> Any:
    @admin.display(description=title)
    def column(_: object, tier: StorageClass) -> str:
        return format_bytes(getattr(_cached_cost(tier), field))

    return column


class StorageClassForm(forms.ModelForm):  # type: ignore[type-arg]
    is_confirmed = forms.BooleanField(
        label="Confirm the restore",
        required=False,
        help_text="The original node is permanently gone. This node may delete objects at "
        "the endpoint.",
    )

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        if "endpoint" in self.fields:
            regions = reverse("admin:replication_replicationregion_changelist")
            self.fields["endpoint"] = forms.ChoiceField(
                choices=classes.ENDPOINTS.values_list("name", "name"),
                help_text=format_html(
                    'Connect S3 endpoints under <a href="{}">Regions</a>.', regions
                ),
            )


@admin.register(StorageClass)
class StorageClassAdmin(ServiceModelAdmin):
    form = StorageClassForm
    list_display = ["name", "state", *COST, "endpoint"]
    stored = _bytes_column("stored_bytes", "Stored there")
    moved = _bytes_column("moved_bytes", "Moved")
    read_back = _bytes_column("read_bytes", "Read back")
    freed = _bytes_column("freed_bytes", "Freed on nodes")

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> list[str]:
        return ["state", "endpoint", "bucket", "folder", *COST] if obj else []

    def get_fields(self, request: HttpRequest, obj: Any = None) -> list[Any]:
        if obj is None:
            return list(NEW_FIELDS)
        is_restored = obj.problem == job_run.RESTORED_MESSAGE and self.has_change_permission(
            request
        )
        editable = ["is_confirmed"] if is_restored else ["endpoint_class", "brings_back"]
        return [*self.get_readonly_fields(request, obj), *editable]

    def state(self, tier: StorageClass) -> str:
        if problems := " ".join(_cached_cost(tier).problems):
            return format_html("{} {}", badge("Problem", "warn"), truncated_cell(problems, 400))
        if classes.ENDPOINTS.filter(name=tier.endpoint, is_enabled=False).exists():
            return badge("Endpoint paused", "off")
        return badge("Bringing back", "info") if tier.brings_back else badge("Active", "ok")

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:  # noqa: FBT001
        author = request.user.get_username()
        if not change:
            values = {name: getattr(obj, name) for name in NEW_FIELDS}
            self.adopt(obj, classes.create(values, author=author))
        elif form.cleaned_data["is_confirmed"]:
            classes.confirm_restore(obj)
        elif "is_confirmed" in request.POST:
            raise Rs3gwError(
                "Nothing was changed, because the form has reached another node than the restored "
                "one. Confirm that node on its page Confirmation, and use its own address here."
            )
        else:
            classes.change(
                obj, brings_back=obj.brings_back, endpoint_class=obj.endpoint_class, author=author
            )

    def warnings_about(self, row: Any) -> list[str]:
        return classes.pause_warnings(row)

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        classes.remove(obj, author=request.user.get_username())
        self.log_deleted(request, obj)

"""Opening and closing buckets for paired regions in the admin, and dismissing refusals."""

from typing import Any

from django import forms
from django.contrib import messages
from django.contrib.auth.decorators import permission_required
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.views.decorators.http import require_POST

from replication.models import RegionKind, ReplicationRegion
from replication.regions.openings import selectors, services
from replication.regions.refusals import services as refusals
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web import row_ids
from rs3gw.common.web.pages import errors_as_messages, page, redirect_back, respond
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES, get_bucket

may_open = permission_required("replication.change_replicationregion", raise_exception=True)
INTRO = (
    "The team's rules in that region may then write, replace and delete objects in the bucket. "
    "The bucket keeps its owner, its policy and its access lists, and locked versions stay. "
    "Changes that were refused are sent again automatically."
)


class OpeningForm(forms.Form):
    bucket = forms.ChoiceField(label="Bucket here")
    region = forms.ChoiceField(label="Paired region")
    account = forms.CharField(
        label="Team in that region",
        max_length=64,
        help_text="The owner of the bucket that is copied, such as root.",
    )

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        owners = Bucket.objects.filter(state__in=SERVED_STATES).values_list("name", "owner")
        buckets = [(name, f"{name}, owned by {owner}") for name, owner in owners]
        regions = [(name, name) for name in _paired_regions()]
        self.fields["bucket"].choices = [("", "Choose a bucket"), *buckets]  # type: ignore[attr-defined]
        self.fields["region"].choices = regions  # type: ignore[attr-defined]


class RefusalForm(forms.Form):
    """Names an opening, or with `cause` a refusal."""

    region = forms.CharField(max_length=63)
    bucket = forms.CharField(max_length=63, required=False, strip=False)
    account = forms.CharField(max_length=64, required=False, strip=False)
    cause = forms.CharField(max_length=32, required=False)


def incoming_context(*, region: str = "", bucket: str = "") -> dict[str, object] | None:
    """Return the context of `replication/_incoming.html`; None if no region is paired."""
    if not _paired_regions():
        return None
    return {
        "region": region,
        "bucket": bucket,
        "openings": selectors.openings(region=region, bucket=bucket),
        "refusals": selectors.refused_changes(region=region, bucket=bucket),
    }


def _paired_regions() -> list[str]:
    paired = ReplicationRegion.objects.filter(kind=RegionKind.RS3GW).exclude(sealed_pairing_key="")
    return list(paired.values_list("name", flat=True))


@page("buckets/open/", "open-bucket")
@may_open
def open_bucket(request: HttpRequest) -> HttpResponse:
    form = OpeningForm(request.POST or None, initial=request.GET.dict())
    if form.is_valid():
        name, region, account = (form.cleaned_data[field] for field in form.fields)
        author = request.user.get_username()
        try:
            services.open_bucket(
                bucket=get_bucket(name), region=region, account=account, author=author
            )
        except Rs3gwError as error:
            form.add_error(None, error.message)
        else:
            messages.success(request, f"Opened {name} to {account} of {region}.")
            return redirect(
                reverse("admin:bucket-settings", query={"bucket": name}, fragment="incoming")
            )
    title = "Open a bucket to another region"
    context = {"title": title, "intro": INTRO, "form": form, "button": "Open the bucket"}
    return respond(request, "console/form.html", context)


@page("buckets/close/", "close-bucket")
@require_POST
@may_open
def close_bucket(request: HttpRequest) -> HttpResponse:
    form = RefusalForm(request.POST)
    if not form.is_valid():
        messages.error(request, "Choose an opened bucket from the list.")
        return redirect_back(request)
    named = {field: form.cleaned_data[field] for field in ("bucket", "region", "account")}
    with errors_as_messages(request):
        services.close_bucket(**named, author=request.user.get_username())
        done = "Closed {bucket} to {account} of {region}. The objects that have arrived stay."
        messages.success(request, done.format(**named))
    return redirect_back(request)


@page("refusals/dismiss/", "dismiss-refusal")
@require_POST
@permission_required("replication.delete_refusal", raise_exception=True)
def dismiss_refusal(request: HttpRequest) -> HttpResponse:
    form = RefusalForm(request.POST)
    if not form.is_valid():
        messages.error(request, "Choose a refusal from the list.")
        return redirect_back(request)
    with errors_as_messages(request):
        refusals.dismiss_all(**form.cleaned_data, author=request.user.get_username())
        messages.success(request, "Dismissed the refusal. It is shown again if it happens again.")
    return redirect_back(request)


@page("refusals/", "refusals")
def show_refusals(request: HttpRequest) -> HttpResponse:
    """Redirect to the refusals on the page of the region that the URL names."""
    form = RefusalForm(request.GET)
    name = form.cleaned_data["region"] if form.is_valid() else ""
    region = ReplicationRegion.objects.filter(name=name).first()
    if region is None:
        return redirect("admin:replication_replicationregion_changelist")
    page_name = "admin:replication_replicationregion_change"
    return redirect(reverse(page_name, args=[row_ids.id_of(region)], fragment="incoming"))

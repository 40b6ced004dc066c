"""The page that tests a new region, and saves it when the user confirms."""

from dataclasses import replace
from typing import Any

from django import forms
from django.contrib import admin, messages
from django.contrib.auth.decorators import permission_required
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.views.decorators.http import require_POST

from replication.log.sending import stopped_lanes
from replication.models import Addressing, DestinationKind, RegionKind, ReplicationRegion
from replication.regions.connections import connecting, pairing
from replication.regions.connections.connecting import RegionDraft, run_region_test
from replication.regions.connections.region_writes import S3Options
from replication.regions.core.pairing_tokens import TOKEN_CHARS_MAX
from replication.regions.core.region_checks import Check, Verdict, worst_verdict
from replication.regions.pauses import region_pauses
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web import row_ids
from rs3gw.common.web.admin import secret_page
from rs3gw.common.web.form_fields import PastedKeyField
from rs3gw.common.web.pages import page, redirect_back, respond
from rs3gw.common.web.results import show_result
from rs3gw.common.web.undo import Undo, show_success

may_add = permission_required("replication.add_replicationregion", raise_exception=True)
# Below the list of regions, so that the navigation highlights that entry.
_PATH = "replication/replicationregion"
VERDICTS = {
    Verdict.OK: ("Works", "ok"),
    Verdict.WARNING: ("With limits", "warn"),
    Verdict.FAILED: ("Fails", "bad"),
}


class SecretText(forms.Textarea):
    """A text area that never shows the submitted value."""

    def format_value(self, value: Any) -> str:
        return ""


class ConnectForm(forms.Form):
    """A new region; which fields apply depends on its kind."""

    kind = forms.ChoiceField(
        choices=RegionKind.choices, initial=RegionKind.RS3GW, widget=forms.RadioSelect
    )
    token = forms.CharField(
        required=False,
        max_length=TOKEN_CHARS_MAX,
        label="Pairing token",
        widget=SecretText(attrs={"rows": 3, "spellcheck": "false", "autocomplete": "off"}),
        help_text=(
            "Create it on this page in the other region, or with rs3gw regions invite. Single use."
        ),
    )
    name = forms.CharField(
        required=False,
        max_length=63,
        help_text="Lower-case letters, digits, dots and hyphens; each region needs its own name.",
    )
    endpoints = forms.CharField(
        required=False,
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 2, "spellcheck": "false"}),
        help_text="URLs without a bucket, one per line, such as https://s3.example.com.",
    )
    access_key = PastedKeyField(
        required=False,
        max_length=128,
        widget=forms.TextInput(attrs={"autocomplete": "off", "spellcheck": "false"}),
    )
    secret_key = PastedKeyField(
        required=False,
        max_length=512,
        widget=forms.PasswordInput(attrs={"autocomplete": "new-password"}),
    )
    signing_region = forms.CharField(
        required=False,
        max_length=63,
        initial="us-east-1",
        help_text="The region name used to sign requests; many servers accept any name.",
    )
    addressing = forms.ChoiceField(
        choices=Addressing.choices, initial=Addressing.PATH, required=False, label="Bucket names"
    )
    creates_buckets = forms.BooleanField(
        required=False, initial=True, label="Create missing buckets"
    )
    bucket = forms.CharField(
        required=False,
        max_length=63,
        label="Bucket to try",
        help_text="Needed if the key cannot create buckets. The test leaves nothing in it.",
    )

    def secrets(self, tried: RegionDraft | None) -> RegionDraft:
        """Return a draft with only the secrets: as typed now, or else as typed before."""
        before = tried or RegionDraft()
        secret_key = self.data.get("secret_key", "").strip() or before.options.secret_key
        token = self.data.get("token", "").strip() or before.token
        return RegionDraft(token=token, options=S3Options(secret_key=secret_key))

    def draft(self, secrets: RegionDraft) -> RegionDraft:
        data = self.cleaned_data
        if data["kind"] != RegionKind.S3:
            return RegionDraft(token=secrets.token)
        filled = {name: value for name, value in data.items() if value != ""}
        return RegionDraft(
            kind=RegionKind.S3.value,
            name=data["name"],
            endpoints=tuple(data["endpoints"].split()),
            options=S3Options.from_form_values(filled | {"secret_key": secrets.options.secret_key}),
            bucket=data["bucket"],
        )


@page(f"{_PATH}/connect/", "connect")
@may_add
def connect(request: HttpRequest) -> HttpResponse:
    """Show the form, test a region, or save one that was tested."""
    form = ConnectForm(request.POST or None)
    context: dict[str, Any] = {"title": "Connect a region", "form": form}
    # A secret that was typed stays in the page, encrypted, whatever else is wrong.
    tried = connecting.unseal_draft(request.POST.get("tried", ""))
    typed = form.secrets(tried)
    if typed.token or typed.options.secret_key:
        context |= {"tried": typed.seal(), "has_token": bool(typed.token)}
    if form.is_valid():
        draft = form.draft(typed)
        try:
            if "save" in request.POST and tried is not None and tried.checks and draft == tried:
                return _save_region(request, tried)
            context |= _test_result_context(draft, connecting.check_draft(draft))
            context["has_changed"] = "save" in request.POST
        except Rs3gwError as error:
            form.add_error(None, error.message)
    return respond(request, "replication/connect.html", context)


def _save_region(request: HttpRequest, draft: RegionDraft) -> HttpResponse:
    region = connecting.add_region(draft, author=request.user.get_username())
    if region.kind == RegionKind.RS3GW:
        # The pairing key can be tested only now that both regions have it.
        run_region_test(region, author=request.user.get_username())
    if failed := connecting.failed_checks(region):
        show_result(request, f"Saved {region.name}.", failed)
    else:
        show_success(request, f"Connected {region.name}.")
    return redirect("admin:replication_replicationregion_change", row_ids.id_of(region))


def _test_result_context(draft: RegionDraft, checks: list[Check]) -> dict[str, Any]:
    verdict = worst_verdict(check.verdict for check in checks)
    return {
        "tried": replace(draft, checks=tuple(check.to_json() for check in checks)).seal(),
        "has_token": bool(draft.token),
        "verdict": verdict.value,
        "limits": [check for check in checks if check.verdict != Verdict.OK],
        "checks": [(check, *VERDICTS[check.verdict]) for check in checks],
    }


@page(f"{_PATH}/invite/", "invite")
@require_POST
@may_add
def invite(request: HttpRequest) -> HttpResponse:
    """Create a pairing token for another region, and show it once."""
    try:
        token = pairing.invite_region(author=request.user.get_username())
    except Rs3gwError as error:
        messages.error(request, error.message)
        return redirect_back(request)
    context = {
        "title": "Pairing token",
        "intro": (
            "Enter the token within 24 hours on the page “Connect a region” of a node in the "
            "other region. The two regions are then paired, and you can add a rule."
        ),
        "values": [("Token (single use)", token)],
        "continue_url": reverse("admin:replication_replicationregion_changelist"),
    }
    return secret_page(request, admin.site, context)


@page(f"{_PATH}/steer/<str:name>/<str:action>/", "region_steer")
@require_POST
def region_action(request: HttpRequest, name: str, action: str) -> HttpResponse:
    """Pause or resume replication to a region, or rotate its pairing key."""
    right = "change_replicationregion" if action == "rotate" else "change_lane"
    if not request.user.has_perm(f"replication.{right}"):
        raise PermissionDenied
    region = ReplicationRegion.objects.filter(name=name).first()
    if region is None or action not in ("pause", "resume", "rotate"):
        messages.error(request, "This region no longer exists.")
        return redirect("admin:replication_replicationregion_changelist")
    author = request.user.get_username()
    try:
        if action == "pause":
            region_pauses.pause([region], author=author)
            undo = Undo(reverse("admin:resume"), "regions", name)
            show_success(request, f"Paused all links to {name}; changes wait.", undo)
        elif action == "resume":
            region_pauses.resume([region], author=author)
            stopped = stopped_lanes.reasons_for(DestinationKind.REGION, name)
            show_result(request, f"Resumed the links to {name}.", stopped)
        else:
            pairing.rotate_pairing_key(region, author=author)
            show_success(request, f"Changed the key shared with {name}.")
    except Rs3gwError as error:
        messages.error(request, error.message)
    return redirect("admin:replication_replicationregion_change", row_ids.id_of(region))

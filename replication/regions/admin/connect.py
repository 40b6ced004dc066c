"""The page that tests a new region, and saves it when the user confirms."""

from dataclasses import replace
from typing import Any

from django import forms
from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.views.decorators.http import require_POST

from replication.models import Addressing, RegionKind, ReplicationRegion
from replication.regions import connecting, pairing, pauses
from replication.regions.connecting import run_region_test
from replication.regions.core.pairing import TOKEN_CHARS_MAX
from replication.regions.core.region_checks import Check, Verdict, worst
from replication.regions.region_writes import S3Options
from rs3gw.common.admin import secret_page
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.pages import page, respond
from rs3gw.common.undo import Undo, show_success

ADD = "replication.add_replicationregion"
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
    """A region that is to be added; which fields count depends on its kind."""

    kind = forms.ChoiceField(
        choices=RegionKind.choices, initial=RegionKind.RS3GW, widget=forms.RadioSelect
    )
    token = forms.CharField(
        required=False,
        max_length=TOKEN_CHARS_MAX,
        label="Pairing token",
        widget=SecretText(attrs={"rows": 3, "spellcheck": "false", "autocomplete": "off"}),
        help_text="Made on this page of a node there, or by rs3gw region_pair. Single use.",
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
        help_text="URLs without a bucket, one a line, such as https://s3.example.com.",
    )
    access_key = forms.CharField(
        required=False,
        max_length=128,
        widget=forms.TextInput(attrs={"autocomplete": "off", "spellcheck": "false"}),
    )
    secret_key = forms.CharField(
        required=False,
        max_length=512,
        widget=forms.PasswordInput(attrs={"autocomplete": "new-password"}),
    )
    signing_region = forms.CharField(
        required=False,
        max_length=63,
        initial="us-east-1",
        help_text="The region's name in signatures; many servers take any.",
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

    def secrets(self, tried: connecting.RegionDraft | None) -> connecting.RegionDraft:
        """Return the secrets that were typed now, or else before."""
        given, before = self.data, tried or connecting.RegionDraft()
        secret_key = given.get("secret_key", "").strip() or before.options.secret_key
        token = given.get("token", "").strip() or before.token
        return connecting.RegionDraft(token=token, options=S3Options(secret_key=secret_key))

    def draft(self, secrets: connecting.RegionDraft) -> connecting.RegionDraft:
        given = self.cleaned_data
        if given["kind"] != RegionKind.S3:
            return connecting.RegionDraft(token=secrets.token)
        return connecting.RegionDraft(
            kind=RegionKind.S3.value,
            name=given["name"],
            endpoints=tuple(given["endpoints"].split()),
            options=S3Options(
                access_key=given["access_key"],
                secret_key=secrets.options.secret_key,
                signing_region=given["signing_region"] or "us-east-1",
                addressing=given["addressing"] or Addressing.PATH.value,
                creates_buckets=given["creates_buckets"],
            ),
            bucket=given["bucket"],
        )


@page(f"{_PATH}/connect/", "connect")
def connect(request: HttpRequest) -> HttpResponse:
    """Show the form, try a region out, or save one that was tried."""
    if not request.user.has_perm(ADD):
        raise PermissionDenied
    form = ConnectForm(request.POST or None)
    context: dict[str, Any] = {"title": "Connect a region", "form": form}
    # A secret that was typed stays in the page, encrypted, whatever else is wrong.
    tried = connecting.open_draft(request.POST.get("tried", ""))
    typed = form.secrets(tried)
    if typed.token or typed.options.secret_key:
        context |= {"tried": typed.seal(), "has_token": bool(typed.token)}
    if form.is_valid():
        draft = form.draft(typed)
        try:
            if "save" in request.POST and tried is not None and tried.found and draft == tried:
                return _saved(request, tried)
            context |= _outcome(draft, connecting.try_region(draft))
            context["has_changed"] = "save" in request.POST
        except Rs3gwError as error:
            form.add_error(None, error.message)
    return respond(request, "replication/connect.html", context)


def _saved(request: HttpRequest, draft: connecting.RegionDraft) -> HttpResponse:
    region = connecting.add_region(draft, author=request.user.get_username())
    if region.kind == RegionKind.RS3GW:
        # The pairing key can be tested only now that both regions have it.
        run_region_test(region, author=request.user.get_username())
    messages.success(request, f"Connected {region.name}. Rules can now copy there.")
    url = reverse("admin:replication_replicationregion_change", args=[region.pk])
    return HttpResponseRedirect(url)


def _outcome(draft: connecting.RegionDraft, checks: list[Check]) -> dict[str, Any]:
    verdict = worst(check.verdict for check in checks)
    return {
        "tried": replace(draft, found=tuple(check.to_json() for check in checks)).seal(),
        "has_token": bool(draft.token),
        "verdict": verdict.value,
        "limits": [check for check in checks if check.verdict != Verdict.OK],
        "checks": [(check, *VERDICTS[check.verdict]) for check in checks],
    }


@page(f"{_PATH}/invite/", "invite")
@require_POST
def invite(request: HttpRequest) -> HttpResponse:
    """Create a pairing token for another region, and show it once."""
    if not request.user.has_perm(ADD):
        raise PermissionDenied
    token = pairing.invite_region(author=request.user.get_username())
    context = {
        "title": "Pairing token",
        "intro": "Enter it within 24 hours on the page “Connect a region” of a node in the other "
        "region. Both regions know each other then.",
        "values": [("Token (single use)", token)],
        "continue_url": reverse("admin:replication_replicationregion_changelist"),
    }
    return secret_page(request, admin.site, context)


@page(f"{_PATH}/steer/<str:name>/<str:action>/", "region_steer")
@require_POST
def steer(request: HttpRequest, name: str, action: str) -> HttpResponse:
    """Pause or resume replication to a region, or rotate its pairing key."""
    right = "change_replicationregion" if action == "rotate" else "change_lane"
    if not request.user.has_perm(f"replication.{right}"):
        raise PermissionDenied
    region = ReplicationRegion.objects.filter(name=name).first()
    if region is None or action not in ("pause", "resume", "rotate"):
        messages.error(request, "There is no such region any more.")
        return HttpResponseRedirect(reverse("admin:replication_replicationregion_changelist"))
    author = request.user.get_username()
    try:
        if action == "pause":
            pauses.pause([region], author=author)
            undo = Undo(reverse("admin:resume"), "regions", name)
            show_success(request, f"Paused all links to {name}; changes wait.", undo)
        elif action == "resume":
            pauses.resume([region], author=author)
            show_success(request, f"Resumed the links to {name}.")
        else:
            pairing.rotate_pairing_key(region, author=author)
            show_success(request, f"Changed the key shared with {name}.")
    except Rs3gwError as error:
        messages.error(request, error.message)
    url = reverse("admin:replication_replicationregion_change", args=[region.pk])
    return HttpResponseRedirect(url)

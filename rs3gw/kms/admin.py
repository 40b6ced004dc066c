"""The pages of encryption keys, for admins and the owners of teams."""

from typing import Any
from urllib.parse import urlencode

from django import forms
from django.conf import settings
from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.core.paginator import Paginator
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from replication.log.status.selectors import find_copy_job
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.form_fields import CountField
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.kms import key_deletion, key_erasure, key_trials, services, stored_keys
from rs3gw.kms.api import ALIASES_HELP, may_manage_keys
from rs3gw.kms.key_usage import COUNT_SECONDS_MAX
from rs3gw.kms.stored_keys import Key

PAGE_ROWS = 100
# How long the page of a key counts its objects, unless it is asked to go on.
COUNT_SECONDS = 0.3


class NewKeyForm(forms.Form):
    account: forms.Field = forms.CharField(
        label="Team", max_length=64, initial="root", help_text="Only this team can name the key."
    )
    name = forms.CharField(max_length=64, help_text="Such as payroll. Clients give this name.")
    vault_key = forms.CharField(
        label="Key in Vault",
        required=False,
        help_text="Its name in the transit engine. Empty: this region's keyring protects the key.",
    )

    def __init__(self, data: Any) -> None:
        super().__init__(data)
        if (owned := services.owned_accounts()) is not None:
            choices = [(name, name) for name in owned]
            self.fields["account"] = forms.ChoiceField(label="Team", choices=choices)
        if owned is not None or not settings.RS3GW_VAULT_ADDR:
            del self.fields["vault_key"]


class KeyForm(forms.Form):
    aliases = forms.CharField(required=False, help_text=f"{ALIASES_HELP} Separate them by commas.")
    days = CountField(
        label="Days until it is erased",
        required=False,
        help_text=f"At least {key_deletion.DAYS_MIN}. Until then you can cancel.",
    )
    loses_objects = forms.BooleanField(
        label="These objects may be lost",
        required=False,
        widget=forms.CheckboxInput({"required": True}),
    )


@page("encryption-keys/", "encryption-keys", members=may_manage_keys)
def list_keys(request: HttpRequest) -> HttpResponse:
    may_change, form = _may_change(request), NewKeyForm(request.POST or None)
    if form.is_valid():
        try:
            return _to_page(services.create(**form.cleaned_data, author=str(request.user)))
        except Rs3gwError as error:
            form.add_error(None, error.message)
    context = {
        "title": "Encryption keys",
        "keys": Paginator(services.visible_keys(), PAGE_ROWS).get_page(request.GET.get("page")),
        "problems": key_trials.recent_problems(),
        "form": form if may_change else None,
        "vault_address": settings.RS3GW_VAULT_ADDR,
    }
    return respond(request, "kms/keys.html", context)


@page("encryption-keys/key/", "encryption-key", members=may_manage_keys)
def show_key(request: HttpRequest) -> HttpResponse:
    may_change = _may_change(request)
    try:
        key = services.get(request.GET.get("account", ""), request.GET.get("name", ""))
    except services.NoSuchEncryptionKey as error:
        raise Http404(error.message) from None
    if request.method == "POST":
        with errors_as_messages(request):
            messages.success(request, _act(request, key))
        return _to_page(key)
    problems = key_trials.recent_problems()
    initial = {"aliases": ", ".join(key.value.aliases), "days": key_deletion.DAYS}
    context = {
        "title": f"Encryption key {key.value.name}",
        "key": key,
        "is_default": stored_keys.arn_of(key.value.account, "") == key.value.arn,
        "waits_for": key_erasure.waits_for(key),
        "problems": problems,
        "problem": problems.get(key.label),
        "protected": key_deletion.preview(
            key, COUNT_SECONDS_MAX if "count" in request.GET else COUNT_SECONDS
        ),
        "job": find_copy_job(services.rewrap_job(key).name),
        "form": KeyForm(initial=initial) if may_change else None,
    }
    return respond(request, "kms/key.html", context)


def _act(request: HttpRequest, key: Key) -> str:
    form, author = KeyForm(request.POST), str(request.user)
    if not form.is_valid():
        raise services.BadKeyRequest(str(next(iter(form.errors.values()))[0]))
    match action := request.POST.get("action"):
        case "enable" | "disable":
            services.change(key, is_enabled=action == "enable", author=author)
            return f"The key is {action}d."
        case "aliases":
            aliases = form.cleaned_data["aliases"].replace(",", " ").split()
            services.change(key, aliases=aliases, author=author)
            return "Saved the aliases."
        case "rotate":
            services.rotate(key, author=author)
            return "Rotated the key. A job wraps its older versions again."
        case "delete":
            days, loses = form.cleaned_data["days"] or 0, form.cleaned_data["loses_objects"]
            key_deletion.schedule(key, wait_days=days, loses_objects=loses, author=author)
            return f"The key is disabled, and will be erased in {days} days at the earliest."
        case "keep":
            key_deletion.cancel(key, author=author)
            return "The key stays. Enable it to read its objects."
    raise services.BadKeyRequest("Use one of the buttons on this page.")


def _may_change(request: HttpRequest) -> bool:
    is_allowed = request.user.has_perm(services.PERMISSION)
    if request.method == "POST" and not is_allowed:
        raise PermissionDenied
    return is_allowed


def _to_page(key: Key) -> HttpResponse:
    query = urlencode({"account": key.value.account, "name": key.id})
    return HttpResponseRedirect(f"{reverse('admin:encryption-key')}?{query}")

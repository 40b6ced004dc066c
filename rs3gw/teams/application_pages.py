"""The page on which owners make and delete the keys of their team's applications."""

from typing import Any

from django import forms
from django.contrib import admin, messages
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.admin import secret_page
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.people import members
from rs3gw.s3 import new_key_details
from rs3gw.s3.accounts.core import checks
from rs3gw.storage import selectors
from rs3gw.teams import applications


class ApplicationForm(forms.Form):
    name = forms.CharField(max_length=64, help_text="Such as shop or nightly-backup.")
    buckets = forms.MultipleChoiceField(
        widget=forms.CheckboxSelectMultiple,
        error_messages={"required": "Choose at least one bucket."},
    )
    access = forms.ChoiceField(
        label="It may",
        choices=[
            ("read-only", "List and download files"),
            ("read-write", "Also upload and delete files"),
        ],
        widget=forms.RadioSelect,
        initial="read-only",
    )

    def __init__(self, data: Any, team: str) -> None:
        super().__init__(data)
        names = selectors.served_buckets([team]).order_by("name").values_list("name", flat=True)
        self.fields["buckets"].choices = [(name, name) for name in names]  # type: ignore[attr-defined]

    def clean_name(self) -> str:
        name = str(self.cleaned_data["name"])
        if problem := checks.user_id_problem(name):
            raise forms.ValidationError(problem)
        return name


@page("my-keys/applications/", "application-keys", members=members.any_owner)
def application_keys(request: HttpRequest) -> HttpResponse:
    if request.user.is_staff:
        return HttpResponseRedirect(reverse("admin:access"))
    owned = members.owned_accounts(request.user)
    team = request.GET.get("team") or min(owned, default="")
    if team not in owned:
        raise Http404("You own no such team.")
    if name := request.POST.get("application"):
        return _change(request, team, name)
    form = ApplicationForm(request.POST or None, team)
    if form.is_valid():
        try:
            key = applications.create(team, **form.cleaned_data)
            return _show_key(request, team, form.cleaned_data["name"], *key)
        except Rs3gwError as error:
            if error.code == "EntityAlreadyExists":
                form.add_error("name", "This name is taken in the team. Choose another one.")
            else:
                form.add_error(None, error.message)
    context = {"title": f"Applications of {team}", "form": form, "now": clock.utcnow()}
    with errors_as_messages(request):
        context["applications"] = applications.applications_of(team)
    return respond(request, "teams/applications.html", context)


def _change(request: HttpRequest, team: str, name: str) -> HttpResponse:
    with errors_as_messages(request):
        if "add" in request.POST:
            return _show_key(request, team, name, *applications.add_key(team, name))
        if key_id := request.POST.get("delete"):
            applications.delete_key(team, name, key_id)
            messages.success(request, f"Deleted the key {key_id}.")
        elif "remove" in request.POST:
            applications.remove(team, name)
            messages.success(request, f"Removed {name}.")
    return HttpResponseRedirect(request.get_full_path())


def _show_key(request: HttpRequest, team: str, name: str, key_id: str, secret: str) -> HttpResponse:
    context = {
        "title": f"New key for {name}",
        "intro": f"It belongs to {team}, and keeps working when you leave that team.",
        "values": new_key_details.for_page(request, key_id, secret),
        "continue_url": request.get_full_path(),
    }
    return secret_page(request, admin.site, context)

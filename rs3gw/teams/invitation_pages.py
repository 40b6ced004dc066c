"""The pages on which an owner invites somebody, and on which that person accepts."""

from typing import Any

from django import forms
from django.contrib import admin, auth, messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_http_methods

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.admin import secret_page
from rs3gw.common.web.own_urls import public_url
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.people.login import PASSWORD_HELP
from rs3gw.s3.admin.addresses import require_permission
from rs3gw.teams import invitations, services, team_forms
from rs3gw.teams.invitations import Invitation
from rs3gw.teams.team_permissions import may_manage_teams

_NEW_PASSWORD = forms.PasswordInput({"autocomplete": "new-password"})


class InvitationForm(forms.Form):
    note = forms.CharField(
        label="For whom",
        required=False,
        max_length=invitations.NOTE_CHARS_MAX,
        help_text="A note for the list of open invitations. Whoever has the link can use it.",
    )
    role = team_forms.role_field()
    lifetime_days = forms.IntegerField(
        label="Days until the link expires",
        initial=invitations.LIFETIME_DAYS,
        min_value=1,
        max_value=invitations.LIFETIME_DAYS_MAX,
    )


class SignUpForm(forms.Form):
    username = forms.CharField(
        help_text="Letters, digits and @ . + - _",
        widget=forms.TextInput({"autocomplete": "username", "autocapitalize": "none"}),
    )
    password = forms.CharField(
        strip=False, max_length=4096, widget=_NEW_PASSWORD, help_text=PASSWORD_HELP
    )
    repeated = forms.CharField(label="Repeat the password", strip=False, widget=_NEW_PASSWORD)

    def clean_repeated(self) -> None:
        if self.cleaned_data["repeated"] != self.data.get("password"):
            raise forms.ValidationError("The two passwords differ. Type both again.")


def link_to(request: HttpRequest, code: str) -> str:
    # Logs have the path of a request, but not its query.
    return public_url(request) + reverse("invitation", query={"code": code})


def show_link(request: HttpRequest, invitation: Invitation, code: str) -> HttpResponse:
    context = {
        "title": f"Invitation to {invitation.team}",
        "intro": f"Send this link to one person. It gives the role {invitation.role}, works once, "
        f"and expires on {invitation.expires_at:%d %B %Y at %H:%M} UTC.",
        "values": [("Link", link_to(request, code))],
        "continue_url": reverse("admin:teams"),
    }
    return secret_page(request, admin.site, context)


@page("teams/invite/", "team-invite", members=may_manage_teams)
def invite_or_withdraw(request: HttpRequest) -> HttpResponse:
    require_permission(request, services.MANAGE_TEAMS)
    team = team_forms.requested_team(request)
    if "withdraw" in request.POST:
        with errors_as_messages(request):
            invitations.withdraw(team, request.POST["withdraw"], by=request.user)
            messages.success(request, "Withdrew the invitation. Its link no longer works.")
        return HttpResponseRedirect(reverse("admin:teams"))
    form = InvitationForm(request.POST or None)
    if form.is_valid():
        with team_forms.errors_in(form):
            made = invitations.invite(team, **form.cleaned_data, by=request.user)
            return show_link(request, *made)
    context = {"title": f"Invite to {team}", "form": form, "button": "Create link"}
    return respond(request, "teams/form.html", context)


@never_cache
@require_http_methods(["GET", "HEAD", "POST"])
def accept(request: HttpRequest) -> HttpResponse:
    """The page of a link. Opening it uses nothing up, since chat programs fetch links too."""
    code, form = request.GET.get("code", ""), SignUpForm(request.POST or None)
    try:
        invitation = invitations.find(code)
        if request.user.is_authenticated:
            invitations.check_can_join(request.user, invitation)
            if request.method == "POST":
                return _welcome(request, invitations.accept(code, request.user))
    except Rs3gwError as error:
        response = _show(request, title="Invitation", problem=error.message)
        response.status_code = 404 if isinstance(error, invitations.NoSuchInvitation) else 400
        return response
    if form.is_valid():
        with team_forms.errors_in(form):
            login = {name: form.cleaned_data[name] for name in ("username", "password")}
            _, person = invitations.sign_up(code, **login)
            auth.login(request, person, "django.contrib.auth.backends.ModelBackend")
            return _welcome(request, invitation)
    return _show(request, title=f"Join {invitation.team}", invitation=invitation, form=form)


def _show(request: HttpRequest, **context: Any) -> HttpResponse:
    return respond(request, "teams/invitation.html", context)


def _welcome(request: HttpRequest, invitation: Invitation) -> HttpResponse:
    messages.success(request, f"You have joined {invitation.team} as {invitation.role}.")
    return HttpResponseRedirect(reverse("admin:buckets"))

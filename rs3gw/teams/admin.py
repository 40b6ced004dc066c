"""The pages of teams: their members, and the form for a new one."""

from django import forms
from django.contrib import messages
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.views.decorators.http import require_safe

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.web.form_fields import SizeField
from rs3gw.common.web.pages import page, respond
from rs3gw.people import members
from rs3gw.people.core.roles import TeamRole
from rs3gw.people.login import PASSWORD_HELP
from rs3gw.s3.admin.addresses import require_permission
from rs3gw.storage.core.quotas import Quota
from rs3gw.teams import key_pages, services  # noqa: F401  (importing registers the page)
from rs3gw.teams.team_permissions import may_manage_teams, may_see_teams

ROLE_CHOICES = [
    (TeamRole.READER, "Reader: finds, downloads and shares files"),
    (TeamRole.WRITER, "Writer: also creates buckets, and uploads and deletes files"),
    (TeamRole.OWNER, "Owner: also manages settings, rules and members"),
]


def _password_field() -> forms.CharField:
    return forms.CharField(
        label="First password",
        required=False,
        strip=False,
        max_length=4096,
        widget=forms.PasswordInput({"autocomplete": "new-password"}),
        help_text=f"{PASSWORD_HELP} Leave it empty for a member who has a login already.",
    )


class TeamForm(forms.Form):
    account = forms.CharField(
        label="Name", max_length=64, help_text="Also the ID of the team's account, such as blue."
    )
    quota = SizeField(
        required=False, help_text="For all its buckets, such as 500 GiB. Empty for no limit."
    )
    owner = forms.CharField(
        label="Username of the first owner",
        required=False,
        help_text="Leave it empty if groups of single sign-on fill the team.",
    )
    password = _password_field()


class MemberForm(forms.Form):
    username = forms.CharField()
    password = _password_field()
    role = forms.ChoiceField(
        choices=ROLE_CHOICES, widget=forms.RadioSelect, initial=TeamRole.WRITER
    )


@page("teams/", "teams", members=may_see_teams)
@require_safe
def show_teams(request: HttpRequest) -> HttpResponse:
    require_permission(request, services.SEE_TEAMS)
    context = {
        "title": "Teams",
        "teams": services.teams_seen_by(request.user),
        "owned": members.owned_accounts(request.user),
    }
    return respond(request, "teams/teams.html", context)


@page("teams/new/", "team-new")
def new_team(request: HttpRequest) -> HttpResponse:
    require_permission(request, services.MANAGE_TEAMS)
    form = TeamForm(request.POST or None)
    if form.is_valid():
        data = form.cleaned_data | {"quota": Quota(form.cleaned_data["quota"] or 0, 0)}
        try:
            services.create_team(**data, by=request.user)
            return _done(request, f"Created the team {data['account']}.")
        except Rs3gwError as error:
            form.add_error(None, error.message)
    context = {"title": "New team", "form": form, "button": "Create team"}
    return respond(request, "teams/form.html", context)


@page("teams/member/", "team-member", members=may_manage_teams)
def change_member(request: HttpRequest) -> HttpResponse:
    """Add a member; or change or remove the one whom the address names."""
    require_permission(request, services.MANAGE_TEAMS)
    teams = {team.account: team for team in services.teams_seen_by(request.user)}
    team, username = teams.get(request.GET.get("team", "")), request.GET.get("member", "")
    if team is None or username not in ("", *team.members):
        raise Http404
    form = MemberForm(request.POST or None)
    if username:
        form.initial["role"] = team.members[username]
        del form.fields["username"], form.fields["password"]
    if form.is_valid():
        data = {"username": username, "password": "", **form.cleaned_data}
        try:
            return _done(request, _save_member(request, team.account, **data))
        except Rs3gwError as error:
            form.add_error(None, error.message)
    title = f"{username} in {team.account}" if username else f"Add a member to {team.account}"
    context = {"title": title, "form": form, "button": "Save", "member": username}
    return respond(request, "teams/form.html", context)


def _save_member(
    request: HttpRequest, team: str, *, username: str, password: str, role: str
) -> str:
    if "remove" in request.POST:
        services.remove_member(team, username, by=request.user)
        return f"Removed {username} from {team}. Their keys and links no longer work."
    services.put_member(team, username, role=TeamRole(role), password=password, by=request.user)
    return f"{username} has the role {role} in {team}."


def _done(request: HttpRequest, text: str) -> HttpResponse:
    messages.success(request, text)
    return HttpResponseRedirect(reverse("admin:teams"))

"""The pages of teams: their members, and the form for a new one."""

from collections.abc import Sequence

from django import forms
from django.conf import settings
from django.db.models import F
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.views.decorators.http import require_safe

from rs3gw.common.web.form_fields import SizeField
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.common.web.results import show_result
from rs3gw.people import members
from rs3gw.people.core.roles import TeamRole
from rs3gw.people.login import PASSWORD_HELP
from rs3gw.s3.accounts import cached_users, makers
from rs3gw.s3.admin.addresses import require_permission
from rs3gw.s3.models import S3User
from rs3gw.storage.core.quotas import Quota
from rs3gw.teams import invitation_pages, invitations, key_pages, services, team_forms  # noqa: F401  (importing registers the page)
from rs3gw.teams.team_permissions import may_manage_teams, may_see_teams

OTHERS_SHOWN = 50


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
        label="Name", max_length=64, help_text="Such as blue. Policies name the team by it."
    )
    quota = SizeField(
        required=False, help_text="For all its buckets, such as 500 GiB. Empty for no limit."
    )
    owner = forms.CharField(
        label="Username of the first owner",
        required=False,
        help_text="Leave it empty to get a link that invites the owner, or if groups of single "
        "sign-on fill the team.",
    )
    password = _password_field()


class MemberForm(forms.Form):
    username = forms.CharField()
    password = _password_field()
    role = team_forms.role_field()


@page("teams/", "teams", members=may_see_teams)
@require_safe
def show_teams(request: HttpRequest) -> HttpResponse:
    require_permission(request, services.SEE_TEAMS)
    teams, invited = services.teams_seen_by(request.user), invitations.open_invitations()
    if request.user.is_staff:
        waiting = {one.team for one in invited} - {team.account for team in teams}
        teams += [services.Team(account, {}) for account in sorted(waiting)]
    context = {
        "title": "Teams",
        "teams": [(team, [one for one in invited if one.team == team.account]) for team in teams],
        "others": _other_teams(teams) if request.user.is_staff else [],
        "others_max": OTHERS_SHOWN,
        "may_add": request.user.is_staff or services.owners_may_add_people(),
        "owned": members.owned_accounts(request.user),
    }
    return respond(request, "teams/teams.html", context)


def _other_teams(shown: list[services.Team]) -> list[str]:
    """Return the names of the teams that only keys use, such as root."""
    rows = S3User.objects.filter(account_id=F("user_id"))
    rows = rows.exclude(user_id__in=[team.account for team in shown])
    return list(rows.values_list("user_id", flat=True)[:OTHERS_SHOWN])


@page("teams/new/", "team-new")
def new_team(request: HttpRequest) -> HttpResponse:
    require_permission(request, services.MANAGE_TEAMS)
    form = TeamForm(request.POST or None)
    if form.is_valid():
        data = dict(form.cleaned_data)
        data["quota"] = Quota(data["quota"] or 0, 0)
        with team_forms.errors_in(form):
            services.create_team(**data, by=request.user)
            if not data["owner"] and not settings.RS3GW_OIDC_ISSUER:
                with errors_as_messages(request):
                    made = invitations.invite(
                        data["account"], role=TeamRole.OWNER, note="First owner", by=request.user
                    )
                    return invitation_pages.show_link(request, *made)
            return _done(request, f"Created the team {data['account']}.")
    context = {"title": "New team", "form": form, "button": "Create team"}
    return respond(request, "teams/form.html", context)


@page("teams/member/", "team-member", members=may_manage_teams)
def change_member(request: HttpRequest) -> HttpResponse:
    """Add a member; or change or remove the one whom the address names."""
    require_permission(request, services.MANAGE_TEAMS)
    teams = {team.account: team for team in services.teams_seen_by(request.user)}
    account, username = team_forms.requested_team(request), request.GET.get("member", "")
    team = teams.get(account) or services.Team(account, {})
    if username not in ("", *team.members):
        raise Http404
    form = MemberForm(request.POST or None)
    if username:
        form.initial["role"] = team.members[username]
        del form.fields["username"], form.fields["password"]
    if form.is_valid():
        data = {"username": username, "password": "", **form.cleaned_data}
        with team_forms.errors_in(form):
            return _save_member(request, team.account, **data)
    title = f"{username} in {team.account}" if username else f"Add a member to {team.account}"
    context = {"title": title, "form": form, "button": "Save", "member": username}
    if username and (request.user.is_staff or account in members.owned_accounts(request.user)):
        context["made"] = makers.made_by_member(account, username)
        invited = invitations.open_invitations(account)
        context["invited"] = [one for one in invited if one.invited_by != username]
    return respond(request, "teams/form.html", context)


@page("teams/leave/", "team-leave", members=members.any_member)
def leave_team(request: HttpRequest) -> HttpResponse:
    team = request.GET.get("team", "")
    if team not in members.assigned_accounts(request.user):
        raise Http404
    if "leave" in request.POST:
        with errors_as_messages(request):
            services.leave(team, request.user)
            return _done(request, f"You have left {team}.")
    return respond(request, "teams/leave.html", {"title": f"Leave {team}?", "team": team})


def _save_member(
    request: HttpRequest, team: str, *, username: str, password: str, role: str
) -> HttpResponse:
    if "remove" in request.POST:
        services.remove_member(team, username, by=request.user)
        return _done(
            request, f"Removed {username} from {team}. Their keys and links no longer work."
        )
    services.put_member(team, username, role=TeamRole(role), password=password, by=request.user)
    is_shut_out = cached_users.is_disabled(team) or any(
        (one.username, one.state) == (username, "blocked") for one in services.memberships_in(team)
    )
    warning = "They have no access while an admin has blocked them or disabled the team."
    warnings = [warning] if is_shut_out else []
    return _done(request, f"{username} has the role {role} in {team}.", warnings)


def _done(request: HttpRequest, text: str, warnings: Sequence[str] = ()) -> HttpResponse:
    show_result(request, text, warnings)
    return HttpResponseRedirect(reverse("admin:teams"))

"""Invitations by REST: owners make and withdraw them, and people accept them."""

from django.urls import re_path
from rest_framework import serializers
from rest_framework.permissions import AllowAny
from rest_framework.request import Request
from rest_framework.views import APIView

from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation
from rs3gw.people import members
from rs3gw.people.api.views import LoginThrottle
from rs3gw.people.core.roles import TeamRole
from rs3gw.teams import invitations, services
from rs3gw.teams.invitation_pages import link_to
from rs3gw.teams.services import MANAGE_TEAMS
from rs3gw.teams.team_permissions import may_manage_teams


class NewTeamInvitationSerializer(Serializer):
    """What an invitation gives, and for how long it can be used."""

    role = serializers.ChoiceField(list(TeamRole))
    note = serializers.CharField(
        default="", allow_blank=True, max_length=invitations.NOTE_CHARS_MAX, help_text="For whom."
    )
    lifetime_days = serializers.IntegerField(
        default=invitations.LIFETIME_DAYS, min_value=1, max_value=invitations.LIFETIME_DAYS_MAX
    )


class JoinedTeamSerializer(Serializer):
    """A team, and the role in it."""

    team = serializers.CharField()
    role = serializers.CharField()


class TeamInvitationSerializer(JoinedTeamSerializer):
    """An invitation without its code."""

    id = serializers.CharField()
    note = serializers.CharField()
    invited_by = serializers.CharField()
    expires_at = serializers.DateTimeField()


class CreatedTeamInvitationSerializer(TeamInvitationSerializer):
    """A new invitation. Its link and code cannot be read again."""

    url = serializers.CharField(help_text="For a browser.")
    code = serializers.CharField(help_text="For `/api/invitations/`.")


class TeamInvitationListSerializer(Serializer):
    """The invitations that can still be used."""

    count = serializers.IntegerField()
    results = TeamInvitationSerializer(many=True)


class InvitationCodeSerializer(Serializer):
    """The code of an invitation: what follows `code=` in its link."""

    code = serializers.CharField(max_length=200)


class SignUpSerializer(InvitationCodeSerializer):
    """An invitation, and the login that the new person chooses."""

    username = serializers.CharField(max_length=150)
    password = serializers.CharField(max_length=4096, trim_whitespace=False)


class InvitationsView(APIView):
    """The invitations of a team."""

    access = Access(read=MANAGE_TEAMS, change=MANAGE_TEAMS, members=may_manage_teams)

    @operation("teams_invitations_list", answer=TeamInvitationListSerializer)
    def get(self, request: Request, account: str) -> Data:
        """List the open invitations of a team."""
        services.managed_team(account, request.user)
        services.require_visible(account, request.user)
        found = invitations.open_invitations(account)
        return {"count": len(found), "results": found}

    @operation(
        "teams_invitations_create",
        body=NewTeamInvitationSerializer,
        answer=CreatedTeamInvitationSerializer,
        status=201,
    )
    def post(self, request: Request, data: Data, account: str) -> Data:
        """Create a link with which one person can join a team."""
        made, code = invitations.invite(account, **data, by=request.user)
        return {**TeamInvitationSerializer(made).data, "url": link_to(request, code), "code": code}


class InvitationView(APIView):
    """One invitation."""

    access = Access(change=MANAGE_TEAMS, members=may_manage_teams)

    @operation("teams_invitations_destroy", status=204)
    def delete(self, request: Request, account: str, invitation: str) -> None:
        """Withdraw an invitation."""
        invitations.withdraw(account, invitation, by=request.user)


class AcceptView(APIView):
    """Invitations, for members."""

    access = Access(change=ANY_LOGIN, members=members.any_member)

    @operation("invitations_accept", body=InvitationCodeSerializer, answer=JoinedTeamSerializer)
    def post(self, request: Request, data: Data) -> object:
        """Join a team with the login that you have."""
        return invitations.accept(data["code"], request.user)


class SignUpView(APIView):
    """Invitations, for people without a login."""

    authentication_classes = ()
    permission_classes = (AllowAny,)
    throttle_classes = (LoginThrottle,)

    @operation(
        "invitations_sign_up", body=SignUpSerializer, answer=JoinedTeamSerializer, status=201
    )
    def post(self, request: Request, data: Data) -> object:
        """Create your login, and join a team with it."""
        return invitations.sign_up(**data)[0]


_OF_TEAM = r"^teams/(?P<account>[^/]+)/invitations"
urlpatterns = [
    re_path(rf"{_OF_TEAM}/?$", InvitationsView.as_view()),
    re_path(rf"{_OF_TEAM}/(?P<invitation>[^/]+)/?$", InvitationView.as_view()),
    re_path(r"^invitations/accept/?$", AcceptView.as_view()),
    re_path(r"^invitations/sign-up/?$", SignUpView.as_view()),
]

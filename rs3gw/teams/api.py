"""`/api/teams/`: teams and their members."""

from django.urls import re_path
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from rs3gw.common.rest.api_access import Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation
from rs3gw.people.core.roles import TeamRole
from rs3gw.storage.core.quotas import Quota
from rs3gw.teams import services
from rs3gw.teams.services import MANAGE_TEAMS, SEE_TEAMS
from rs3gw.teams.team_permissions import may_manage_or_leave, may_see_teams


class MembershipDetailsSerializer(Serializer):
    """How a member came into a team, and whether they can act there."""

    username = serializers.CharField()
    role = serializers.CharField()
    state = serializers.CharField(help_text="active, blocked or lapsed.")
    added_by = serializers.CharField(help_text="A username, or `single sign-on`.")
    lapses_at = serializers.DateTimeField(allow_null=True, help_text="Unless they log in before.")


class MembershipListSerializer(Serializer):
    """The members of a team."""

    count = serializers.IntegerField()
    results = MembershipDetailsSerializer(many=True)


class TeamSerializer(Serializer):
    """An account with the role of each member."""

    account = serializers.CharField()
    members = serializers.DictField(child=serializers.CharField())
    quota_bytes = serializers.IntegerField(source="usage.quota.size_bytes", help_text="0 for none.")
    used_bytes = serializers.IntegerField(
        source="usage.held.size_bytes", help_text="With older versions and unfinished uploads."
    )


class TeamListSerializer(Serializer):
    """The accounts that have members; for a member, their own."""

    count = serializers.IntegerField()
    results = TeamSerializer(many=True)


class FirstPasswordSerializer(Serializer):
    password = serializers.CharField(
        default="",
        max_length=4096,
        trim_whitespace=False,
        help_text="Creates the person. Leave it out for a member who has a login already.",
    )


class NewTeamSerializer(FirstPasswordSerializer):
    """A new account, its quota and its first owner."""

    account = serializers.CharField(max_length=64)
    quota_bytes = serializers.IntegerField(default=0, min_value=0, max_value=2**62)
    owner = serializers.CharField(default="", help_text="A username.")


class MembershipSerializer(FirstPasswordSerializer):
    """A member's role in a team."""

    role = serializers.ChoiceField(list(TeamRole))


class TeamsView(APIView):
    """Teams."""

    access = Access(read=SEE_TEAMS, change=MANAGE_TEAMS, members=may_see_teams)

    @operation("teams_list", answer=TeamListSerializer)
    def get(self, request: Request) -> Data:
        """List teams with their members."""
        teams = services.teams_seen_by(request.user)
        return {"count": len(teams), "results": teams}

    @operation("teams_create", body=NewTeamSerializer, answer=TeamSerializer, status=201)
    def post(self, request: Request, data: Data) -> services.Team:
        """Create an account with its quota and first owner."""
        quota = Quota(data.pop("quota_bytes"), 0)
        services.create_team(**data, quota=quota, by=request.user)
        return services.Team(data["account"], {data["owner"]: "owner"} if data["owner"] else {})


class MembersView(APIView):
    """The members of a team."""

    access = Access(read=SEE_TEAMS, members=may_see_teams)

    @operation("teams_member_list", answer=MembershipListSerializer)
    def get(self, request: Request, account: str) -> Data:
        """List a team's members, with who added them and when they lapse."""
        services.require_visible(account, request.user)
        found = services.memberships_in(account)
        return {"count": len(found), "results": found}


class MemberView(APIView):
    """One member of a team."""

    access = Access(change=MANAGE_TEAMS, members=may_manage_or_leave)

    @operation("teams_member_update", body=MembershipSerializer, status=204)
    def put(self, request: Request, data: Data, account: str, username: str) -> None:
        """Add a member to a team, or change their role."""
        services.put_member(account, username, **data, by=request.user)

    @operation("teams_member_destroy", status=204)
    def delete(self, request: Request, account: str, username: str) -> None:
        """Remove a member from a team, or leave it yourself. Their keys and links end."""
        services.remove_member(account, username, by=request.user)


urlpatterns = [
    re_path(r"^teams/?$", TeamsView.as_view()),
    re_path(r"^teams/(?P<account>[^/]+)/members/?$", MembersView.as_view()),
    re_path(r"^teams/(?P<account>[^/]+)/members/(?P<username>[^/]+)/?$", MemberView.as_view()),
]

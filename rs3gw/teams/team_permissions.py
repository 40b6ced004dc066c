"""Admits members to the pages and operations of teams; the services limit them to their own."""

from collections.abc import Collection
from typing import Any

from rs3gw.people import members
from rs3gw.teams.services import MANAGE_TEAMS, SEE_TEAMS


def may_see_teams(request: Any, **_: Any) -> Collection[str]:
    return [SEE_TEAMS]


def may_manage_teams(request: Any, **_: Any) -> Collection[str]:
    members.any_owner(request)
    return [MANAGE_TEAMS]


def may_manage_or_leave(request: Any, username: str, **_: Any) -> Collection[str]:
    is_leaving = request.method == "DELETE" and username == request.user.get_username()
    return [MANAGE_TEAMS] if is_leaving else may_manage_teams(request)

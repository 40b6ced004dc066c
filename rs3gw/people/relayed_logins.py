"""Describes who sent a request, so that another node of the region can answer it as that person.

The node that the client has reached checks the password, token or session. None of them travels.
"""

from dataclasses import dataclass, field
from datetime import datetime

from django.contrib.auth.models import User
from django.http import HttpRequest

from rs3gw.common.errors import Rs3gwError
from rs3gw.people import members, services, sources
from rs3gw.people.models import ApiToken


class LoginUnknown(Rs3gwError):
    """This node does not know a person as the node that has relayed their request does."""

    code = "AccessDenied"


@dataclass(frozen=True, slots=True, kw_only=True)
class RelayedToken:
    """The fields of an API token that limit a request."""

    digest: str
    role: str
    expires_at: datetime | None = None
    sources: list[str] = field(default_factory=list)


@dataclass(frozen=True, slots=True, kw_only=True)
class RelayedLogin:
    """A person of the staff, or a command on a node.

    Attributes:
        name: The person's user name; for a command, the user of the operating system.
        role: Empty for a person with individual `permissions`.
        is_shared: Whether a paired region knows the login. A standby allows such a login less.
        is_command: Commands on a node need no login, and have all rights.
    """

    name: str
    role: str = ""
    permissions: list[str] = field(default_factory=list)
    is_shared: bool = False
    is_command: bool = False
    token: RelayedToken | None = None


def describe(request: HttpRequest) -> RelayedLogin:
    """Return the person who has sent a request; raises `NotForMember` unless they are staff."""
    user, used = request.user, getattr(request, "auth", None)
    if not isinstance(user, User) or not user.is_staff:
        raise members.NotForMember("Only the staff can ask for the state of a node.")
    token = None
    if isinstance(used, ApiToken):
        token = RelayedToken(
            digest=used.digest,
            role=used.role,
            expires_at=used.expires_at,
            sources=used.sources or [],
        )
    return RelayedLogin(
        name=user.get_username(),
        role=services.role_of(user) or "",
        permissions=_individual_permissions(user),
        is_shared=services.is_shared_with_regions(user),
        token=token,
    )


def _individual_permissions(user: User) -> list[str]:
    return [] if services.role_of(user) else sorted(user.get_all_permissions())


def admit(login: RelayedLogin) -> tuple[User, ApiToken | None]:
    """Return this node's row of a relayed person, and the token that limits the request.

    Both nodes must agree on the person's rights. So nobody can do more through another node, also
    not while a demotion spreads, or where two people have the same name.

    Raises:
        LoginUnknown: The person is unknown or blocked here, or has other rights here.
    """
    user = User.objects.filter(username=login.name, is_active=True, is_staff=True).first()
    token = login.token
    if user is None or (token and sources.has_ended([token.digest, *token.sources])):
        raise LoginUnknown(f"does not know the login of {login.name}, or has seen it end")
    is_protected_here = login.is_shared and not services.is_shared_with_regions(user)
    rights = (services.role_of(user) or "", _individual_permissions(user))
    if rights != (login.role, login.permissions) or is_protected_here:
        raise LoginUnknown(f"knows the login of {login.name} with other rights")
    if token is None:
        return user, None
    return user, ApiToken(
        user=user,
        digest=token.digest,
        role=token.role,
        expires_at=token.expires_at,
        sources=token.sources,
    )

"""The person whose request to the admin or the REST API is being handled.

Services ask for it where the same change can come from a page, REST and a configuration file.
Commands on a node, S3 requests and background tasks have no person.
"""

from collections.abc import Callable
from contextvars import ContextVar
from datetime import datetime
from typing import Any

from django.contrib.auth.models import AnonymousUser, User
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.slots import Slot
from rs3gw.people import services, sources
from rs3gw.people.core.roles import Role, is_allowed
from rs3gw.people.models import ApiToken

# Whether this region keeps copies that it protects from the logins of a mirror's origin.
is_region_protected: Slot[[], bool] = Slot()
_request: ContextVar[HttpRequest | None] = ContextVar("login request", default=None)


class OwnPersonNeeded(Rs3gwError, PermissionDenied):
    """A login that another region controls may not make this change."""

    code = "AccessDenied"

    def __init__(self, action: str) -> None:
        super().__init__(
            f"Your login is shared with another region, so it cannot {action} here. Ask one of "
            "this region's own people, or run the command on one of its nodes."
        )


def middleware(
    get_response: Callable[[HttpRequest], HttpResponse],
) -> Callable[[HttpRequest], HttpResponse]:
    def respond(request: HttpRequest) -> HttpResponse:
        # The request is kept instead of its user, whom a REST view identifies only later.
        token = _request.set(request)
        try:
            return get_response(request)
        finally:
            _request.reset(token)

    return respond


def http_request() -> HttpRequest | None:
    return _request.get()


def person() -> Any:
    request = _request.get()
    return request.user if request else AnonymousUser()


def name() -> str:
    return str(person().get_username())


def api_token() -> ApiToken | None:
    used = getattr(_request.get(), "auth", None)
    return used if isinstance(used, ApiToken) else None


def sources_now() -> list[str]:
    """Return the sources of what is being made; none without a person."""
    return sources.of_login(person(), api_token()) if getattr(person(), "pk", None) else []


def ends_at() -> datetime | None:
    """Return when the token in use expires, and so whatever is made with it."""
    used = api_token()
    return used.expires_at if used else None


def has_permission(permission: str) -> bool:
    """Return whether the person and their token, if any, have it. Commands on a node have all."""
    request = _request.get()
    if request is None:
        return True
    token_role = getattr(getattr(request, "auth", None), "role", Role.ADMIN)
    return is_allowed(Role(token_role), permission) and request.user.has_perm(permission)


def is_shared() -> bool:
    """Return whether a person is acting whose login another region knows, and may change."""
    request = _request.get()
    if request is None or not request.user.is_authenticated:
        return False
    return services.is_shared_with_regions(request.user)


def require_own_person(action: str) -> None:
    """Refuse a shared login an action that would give it control of a standby."""
    if is_shared() and is_region_protected():
        raise OwnPersonNeeded(action)


def may_manage(admin: Any, user: User) -> bool:
    """Return False if a login that another region controls would change a standby's own person."""
    if not services.is_shared_with_regions(admin) or services.is_shared_with_regions(user):
        return True
    # People who are created after a mirror has ended are neither shared nor marked as local.
    return not (services.is_local_to_region(user) or is_region_protected())

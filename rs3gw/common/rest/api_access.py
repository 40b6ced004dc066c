"""The permissions that a REST view declares; `people.api_authentication` enforces them."""

from collections.abc import Callable, Collection
from dataclasses import dataclass

# In place of a permission: all staff. A token that changes something must not be limited to a
# lower role, or it could create a token without that limit.
ANY_LOGIN = "any login"
# Takes a member's request and the arguments in its path. It refuses the request by raising, or
# returns the permissions that the member has during it.
MemberRule = Callable[..., Collection[str]]


@dataclass(frozen=True, kw_only=True)
class Access:
    """The Django permissions that a view's operations need; one that has none is refused.

    A view has it as its attribute `access`. An action of a view set that needs another permission
    gets its own: `@action(..., access=Access(...))`.
    """

    # For GET and HEAD.
    read: str = ""
    # For POST, PUT, PATCH and DELETE.
    change: str = ""
    # Without a rule, members of teams are refused.
    members: MemberRule | None = None

"""The permissions that a REST view declares; `people.api_authentication` enforces them."""

from dataclasses import dataclass

# In place of a permission: everybody who can log in. A token that changes something must not be
# limited to a lower role, or it could create a token without that limit.
ANY_LOGIN = "any login"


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

"""People, their roles, second factors and API tokens."""

import hashlib
import secrets
from datetime import timedelta
from typing import Any

from allauth.account.adapter import get_adapter
from allauth.mfa.base.forms import AuthenticateForm
from allauth.mfa.models import Authenticator
from django.conf import settings
from django.contrib.auth import get_user_model
from django.contrib.auth.models import Group, Permission, User
from django.core.exceptions import ValidationError
from django.http import HttpRequest

from rs3gw.common import clock, secretbox, trail
from rs3gw.common.errors import Rs3gwError
from rs3gw.people.core.roles import Role, rights_of
from rs3gw.people.models import ApiToken, Person

TOKEN_BYTES = 32
TOKENS_MAX = 100
# The time of the last use is for people; one write a minute is enough.
USE_NOTED_SECONDS = 60


class LoginRefusedError(Rs3gwError):
    """Name, password or code are wrong."""

    code = "AccessDenied"
    default_message = "Name and password do not belong to a staff user of this node."


class CodeNeededError(LoginRefusedError):
    """The password is right, but the code of the second factor is missing or wrong."""

    code = "SecondFactorNeeded"
    default_message = "This person uses a second factor. Send its current code as `code`."


class TooManyTokensError(Rs3gwError):
    code = "TooManyTokens"
    default_message = f"A person may have {TOKENS_MAX} tokens; delete those that are not used."


class NotSharedError(Rs3gwError):
    code = "InvalidRequest"


class LastAdminError(Rs3gwError):
    code = "LastAdmin"
    default_message = "This is the last admin of this node. Create another one first."


def check_login(request: HttpRequest, username: str, password: str, code: str = "") -> User:
    """Return the person with this name, password and code; they need not be staff.

    After too many wrong passwords, right ones are refused for a while too. Raises
    `LoginRefusedError`.
    """
    try:
        found = get_adapter().authenticate(request, username=username, password=password)
    except ValidationError as error:
        raise LoginRefusedError(" ".join(error.messages)) from None
    if not isinstance(found, User) or not found.is_active:
        raise LoginRefusedError
    if has_second_factor(found):
        if not code or not AuthenticateForm(user=found, data={"code": code}).is_valid():
            raise CodeNeededError
    elif is_second_factor_due(found):
        raise LoginRefusedError("You need a second factor. Log in to the admin and set one up.")
    return found


def is_second_factor_due(user: User) -> bool:
    """Return whether a person must set up a second factor first."""
    wanted = settings.RS3GW_SECOND_FACTOR
    is_asked = wanted == "all" or (wanted == "admins" and user.is_superuser)
    is_asked = is_asked or person_of(user).needs_second_factor
    # Users of single sign-on have no password here; their provider asks for a second factor.
    return is_asked and user.has_usable_password() and not has_second_factor(user)


def person_of(user: User) -> Person:
    """Return a user's row, or a new one that is not saved yet."""
    return getattr(user, "person", None) or Person(user_id=user.pk)


def demand_second_factor(user: User, *, is_needed: bool) -> None:
    if person_of(user).needs_second_factor != is_needed:
        wanted = {"needs_second_factor": is_needed}
        trail.note("person", user.username, {"needs_second_factor": not is_needed}, wanted)
        user.person, _ = Person.objects.update_or_create(user=user, defaults=wanted)


def can_be_shared(user: Any) -> bool:
    """Return False for single sign-on and individual permissions, which each node keeps itself."""
    return bool(user.has_usable_password() and role_of(user) and not user.socialaccount_set.all())


def use_on_all_nodes(user: User) -> None:
    """Let a person replace those of the same name on the other nodes of the region."""
    if not settings.RS3GW_CLUSTER_ENABLED:
        raise NotSharedError("This node works alone. Add a node first.")
    if not can_be_shared(user):
        raise NotSharedError(f"{user} must be active, and have a role and a password, first.")
    trail.note("person", user.username, {"logs in on": "this node"}, {"logs in on": "all nodes"})
    Person.objects.update_or_create(user=user, defaults={"replaces": True})


def role_of(user: Any) -> Role | None:
    """Return a person's role; None for none, or for individual permissions."""
    if not user.is_staff or not user.is_active:
        return None
    if user.is_superuser:
        return Role.ADMIN
    names = {group.name for group in user.groups.all()}
    return next((role for role in (Role.OPERATOR, Role.VIEWER) if role in names), None)


def set_role(user: User, role: Role | None) -> None:
    """Give a person a role instead of the former one; None removes all permissions."""
    former = role_of(user)
    trail.note("person", user.get_username(), {"role": former}, {"role": role})
    user.is_staff = role is not None
    user.is_superuser = role == Role.ADMIN
    user.save(update_fields=["is_staff", "is_superuser"])
    named = Group.objects.filter(name__in=[Role.VIEWER, Role.OPERATOR])
    user.groups.remove(*named)
    if role in (Role.VIEWER, Role.OPERATOR):
        user.groups.add(Group.objects.get(name=role))


def write_roles(**_signal: object) -> None:
    """Update the permissions of the role groups; runs after each migration."""
    permissions = {
        f"{row.content_type.app_label}.{row.codename}": row
        for row in Permission.objects.select_related("content_type")
    }
    for role in (Role.VIEWER, Role.OPERATOR):
        group, _is_new = Group.objects.get_or_create(name=role)
        group.permissions.set([permissions[right] for right in rights_of(role, permissions)])


def make_token(
    user: User, *, name: str = "", role: Role = Role.ADMIN, lifetime_seconds: float | None = None
) -> tuple[ApiToken, str]:
    """Create a token for a person; return its row and its text, which cannot be read again.

    `role` limits what the token may do; it never may more than its person.
    """
    now = clock.utcnow()
    user_tokens = ApiToken.objects.filter(user=user)
    user_tokens.filter(expires_at__lt=now).delete()
    if user_tokens.count() >= TOKENS_MAX:
        raise TooManyTokensError
    trail.note("token", name or user.get_username(), None, {"for": user.username, "role": role})
    clear = secrets.token_hex(TOKEN_BYTES)
    row = ApiToken.objects.create(
        user=user,
        name=name,
        role=role,
        digest=_digest(clear),
        created_at=now,
        expires_at=now + timedelta(seconds=lifetime_seconds) if lifetime_seconds else None,
    )
    return row, clear


def token_for(clear: str) -> ApiToken | None:
    """Return a valid token, and note its use."""
    row = ApiToken.objects.select_related("user").filter(digest=_digest(clear)).first()
    now = clock.utcnow()
    if row is None or not row.user.is_active or (row.expires_at and row.expires_at <= now):
        return None
    used_at = row.last_used_at
    if used_at is None or (now - used_at).total_seconds() > USE_NOTED_SECONDS:
        ApiToken.objects.filter(pk=row.pk).update(last_used_at=now)
    return row


def _digest(clear: str) -> str:
    return hashlib.sha256(clear.encode()).hexdigest()


def make_person(*, username: str, role: Role, password: str = "", email: str = "") -> User:
    """Create a person; without a password they can only use single sign-on."""
    user = get_user_model().objects.create_user(username, email, password or None)
    set_role(user, role)
    return user


def change_person(
    user: User,
    *,
    role: Role | str | None = None,
    email: str | None = None,
    is_active: bool | None = None,
    password: str | None = None,
    needs_second_factor: bool | None = None,
) -> User:
    if (role is not None and role != Role.ADMIN) or is_active is False:
        check_not_last_admin(user)
    if email is not None:
        user.email = email
    if is_active is not None:
        user.is_active = is_active
    if password is not None:
        trail.note("person", user.get_username(), {"password": "old"}, {"password": "new"})
        user.set_password(password)
    user.save()
    if needs_second_factor is not None:
        demand_second_factor(user, is_needed=needs_second_factor)
    if role is not None:
        set_role(user, Role(role))
    return user


def remove_person(user: User) -> None:
    check_not_last_admin(user)
    trail.note("person", user.get_username(), {"role": role_of(user)}, None)
    user.delete()


def check_not_last_admin(user: User) -> None:
    admins = get_user_model().objects.filter(is_superuser=True, is_active=True)
    if user.is_superuser and not admins.exclude(pk=user.pk).exists():
        raise LastAdminError


def has_second_factor(user: User) -> bool:
    return any(row.type == Authenticator.Type.TOTP for row in _authenticators(user))


def drop_second_factor(user: User) -> None:
    trail.note("person", user.get_username(), {"second factor": "on"}, {"second factor": "off"})
    _authenticators(user).delete()


def seal_factor(text: str) -> str:
    return secretbox.seal(text.encode(), purpose="second-factor")


def unseal_factor(sealed: str) -> str:
    return secretbox.unseal(sealed, purpose="second-factor").decode()


def _authenticators(user: User) -> Any:
    return user.authenticator_set.all()  # type: ignore[attr-defined]

"""Adapts allauth: counts wrong passwords, encrypts second factors, maps groups to roles."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from allauth.account.adapter import DefaultAccountAdapter
from allauth.core import ratelimit
from allauth.core.exceptions import ImmediateHttpResponse
from allauth.mfa.adapter import DefaultMFAAdapter
from allauth.socialaccount.adapter import DefaultSocialAccountAdapter
from django.conf import settings
from django.contrib import messages
from django.http import HttpRequest, HttpResponseRedirect
from django.urls import reverse

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.trusting_session import session_with_extra_cas
from rs3gw.people import services, sso_roles
from rs3gw.people.members import NotForMember


class AccountAdapter(DefaultAccountAdapter):  # type: ignore[misc]
    error_messages = {
        **DefaultAccountAdapter.error_messages,
        "incorrect_password": "The password is wrong.",
    }

    def is_open_for_signup(self, request: HttpRequest) -> bool:
        return False

    def pre_authenticate(self, request: HttpRequest, **credentials: Any) -> None:
        """Refuse the login after too many wrong passwords; right ones are not counted."""
        if not self._check_rate_limit(request, credentials, is_failure=False):
            raise self.validation_error("too_many_login_attempts")

    def authentication_failed(self, request: HttpRequest, **credentials: Any) -> None:
        self._check_rate_limit(request, credentials, is_failure=True)

    def _check_rate_limit(
        self, request: HttpRequest, credentials: dict[str, Any], *, is_failure: bool
    ) -> object:
        # Programs send their password with GET requests too, which allauth does not count.
        post = HttpRequest()
        post.method, post.META = "POST", request.META
        name = credentials.get("username", "").lower()
        return ratelimit.consume(post, action="login_failed", key=name, dry_run=not is_failure)

    def add_message(self, *args: Any, **kwargs: Any) -> None:
        """Suppress allauth's messages: the pages already show what they say."""


class SecondFactorAdapter(DefaultMFAAdapter):  # type: ignore[misc]
    """Encrypts the secrets of second factors in the database."""

    error_messages = {
        **DefaultMFAAdapter.error_messages,
        "incorrect_code": "This code is wrong or was used before. Enter the app's next code.",
    }
    encrypt = staticmethod(services.encrypt_second_factor)
    decrypt = staticmethod(services.decrypt_second_factor)


class SignOnAdapter(DefaultSocialAccountAdapter):  # type: ignore[misc]
    """Lets people in by single sign-on, with the role of their group."""

    def get_requests_session(self) -> Any:
        return session_with_extra_cas(super().get_requests_session())

    def is_open_for_signup(self, request: HttpRequest, sociallogin: Any) -> bool:
        """Return True: `pre_social_login` has refused people without a role."""
        return True

    def is_auto_signup_allowed(self, request: HttpRequest, sociallogin: Any) -> bool:
        return True

    def pre_social_login(self, request: HttpRequest, sociallogin: Any) -> None:
        """Refuse people without a role, and update the role of known ones."""
        subject, claims = sociallogin.account.uid, sso_roles.claims_of(sociallogin.account)
        role = sso_roles.role_of(claims)
        with _refusing_login_on_error(request):
            sso_roles.confirm(subject, claims)
            if role and sociallogin.is_existing:
                sso_roles.apply(sociallogin.user, subject, claims)
        if role is None:
            text = "You are logged in, but none of your groups has a role on this node."
            if settings.RS3GW_OIDC_CLAIM not in claims:
                text += (
                    " The provider sent no groups: check RS3GW_OIDC_CLAIM and RS3GW_OIDC_SCOPES."
                )
            messages.error(request, text)
            raise ImmediateHttpResponse(HttpResponseRedirect(reverse("admin:login")))
        # Only the provider's subject identifies a person. An address that another login has
        # neither leads to that login, nor stands in the way of a new one.
        sociallogin.email_addresses = []

    def on_authentication_error(self, request: HttpRequest, *args: Any, **kwargs: Any) -> None:
        # It loads `requests`, which a login by password does not need.
        from rs3gw.people.sso_redirect import after_refused_scope

        if request.GET.get("error") == "invalid_scope":
            raise ImmediateHttpResponse(after_refused_scope(request))

    def save_user(self, request: HttpRequest, sociallogin: Any, form: Any = None) -> Any:
        user = super().save_user(request, sociallogin, form)
        with _refusing_login_on_error(request):
            sso_roles.apply(user, sociallogin.account.uid, sso_roles.claims_of(sociallogin.account))
        return user


@contextmanager
def _refusing_login_on_error(request: HttpRequest) -> Iterator[None]:
    """Nobody logs in with teams that could not be brought up to date."""
    try:
        yield
    except Rs3gwError as error:
        prefix = "" if isinstance(error, NotForMember) else "Your teams could not be updated. "
        messages.error(request, prefix + error.message)
        raise ImmediateHttpResponse(HttpResponseRedirect(reverse("admin:login"))) from None

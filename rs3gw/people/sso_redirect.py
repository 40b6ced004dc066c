"""Sends a person to the single sign-on service."""

import logging

from allauth.socialaccount.adapter import get_adapter
from django.conf import settings
from django.contrib import messages
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import render
from django.urls import reverse
from requests import RequestException

from rs3gw.people.core.sso_scopes import scopes_to_ask
from rs3gw.people.login import sso_provider

logger = logging.getLogger(__name__)
# In the session, while a login asks for a scope that the operator has not chosen.
_HAS_GUESSED = "sso_has_guessed_scope"


def redirect_to_sso(request: HttpRequest, provider_id: str) -> HttpResponse:
    if provider_id != "sso" or not settings.RS3GW_OIDC_ISSUER:
        raise Http404
    if request.method != "POST":
        return HttpResponseRedirect(reverse("admin:login"))
    return _redirect(request, may_guess=not settings.RS3GW_OIDC_SCOPES)


def after_refused_scope(request: HttpRequest) -> HttpResponse:
    """Try once more without `groups`: Keycloak also offers the scopes of its other clients."""
    if request.session.get(_HAS_GUESSED):
        return _redirect(request, may_guess=False)
    return _back_to_login(request, "refuses a scope. Name those it allows in RS3GW_OIDC_SCOPES.")


def _redirect(request: HttpRequest, *, may_guess: bool) -> HttpResponse:
    """Return a page that redirects by itself.

    Browsers apply `form-action` to every redirect that follows a form, also to the service's.
    """
    provider = get_adapter().get_provider(request, "sso")
    try:
        described = provider.get_oauth2_adapter(request).openid_config if may_guess else {}
        scopes = scopes_to_ask(settings.RS3GW_OIDC_SCOPES, described.get("scopes_supported"))
        arguments = provider.get_redirect_from_request_kwargs(request) | {"scope": scopes}
        answer: HttpResponse = provider.redirect(request, **arguments)
    except RequestException as error:
        logger.warning("single sign-on does not work: %s", error)
        return _back_to_login(request, "does not answer. Try again later.")
    request.session[_HAS_GUESSED] = may_guess and "groups" in scopes
    if not isinstance(answer, HttpResponseRedirect):
        return answer
    return render(request, "admin/sign_on.html", {"url": answer.url, "sign_on": sso_provider()})


def _back_to_login(request: HttpRequest, problem: str) -> HttpResponse:
    messages.error(request, f"{settings.RS3GW_OIDC_NAME} {problem}")
    return HttpResponseRedirect(reverse("admin:login"))

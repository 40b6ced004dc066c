"""The page that explains why a form was refused (CSRF), and what to do."""

from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.middleware.csrf import REASON_NO_CSRF_COOKIE
from django.shortcuts import render


def csrf_failure(request: HttpRequest, reason: str = "") -> HttpResponse:
    context = {"title": "The form was refused", "public_url": settings.RS3GW_PUBLIC_URL.rstrip("/")}
    return render(
        request, "console/refused_form.html", context | _likely_cause(request, reason), status=403
    )


def _likely_cause(request: HttpRequest, reason: str) -> dict[str, str]:
    """Return the likely cause, and the origin that the browser sent."""
    origin = request.headers.get("Origin", "")
    # The browser sets this header; a page cannot forge it.
    if request.headers.get("Sec-Fetch-Site", "same-origin") != "same-origin":
        return {"cause": "another site"}
    if "://" in origin and origin != f"{request.scheme}://{request.get_host()}":
        return {"cause": "proxy", "origin": origin}
    is_plain = settings.CSRF_COOKIE_SECURE and not request.is_secure()
    if reason == REASON_NO_CSRF_COOKIE and is_plain:
        return {"cause": "plain"}
    return {"cause": "age"}

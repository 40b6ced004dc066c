"""Middleware that carries out a form of the admin once, however often it is sent.

Django masks the CSRF token anew for each page, so the token tells one page from the next. A request
with the login, token, address and fields of an earlier one gets that one's response, and waits for
it if need be. The response is sealed with a key made from all of those, which no node stores.

It must come before the middleware of sessions, so that the response has its cookies.
"""

import hashlib
import json
import secrets
import zlib
from dataclasses import asdict, dataclass, replace
from http import HTTPStatus
from urllib.parse import parse_qs, urlsplit

from django.conf import settings
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, UnreadablePostError
from django.middleware.csrf import CSRF_TOKEN_LENGTH
from django.template.loader import render_to_string
from django.utils.cache import add_never_cache_headers

from rs3gw.audit.middleware import LOGIN, has_failed
from rs3gw.common import clock, database
from rs3gw.common.crypto import secretbox
from rs3gw.common.web.middleware import Respond
from rs3gw.common.web.node_urls import ADMIN
from rs3gw.console.form_records import Claim, FormRecord
from rs3gw.people import browser_sessions

PURPOSE = "form-result"
TOKEN_FIELD = "csrfmiddlewaretoken"  # noqa: S105
# The admin's scripts give up after 30 seconds.
WAIT_SECONDS = 25.0
POLL_SECONDS = 0.1
# After this time a repeat is only told that the form was carried out.
RESULT_SECONDS = 900
RESULT_BYTES_MAX = 64 * 1024
# The response to a login has its cookie, which a one-time code must not get again for long.
LOGIN_RESULT_SECONDS = 60
_PATHS_WITHOUT_LOGIN = (LOGIN, f"{ADMIN}account/")


@dataclass(frozen=True, slots=True, kw_only=True)
class _Result:
    """A response. Its `status` is 0 if it was too large to keep."""

    at: float
    needs_login: bool
    status: int = 0
    headers: dict[str, str] | None = None
    cookies: tuple[str, ...] = ()
    body: str = ""


def act_once(get_response: Respond) -> Respond:
    def respond(request: HttpRequest) -> HttpResponse:
        if not _is_form_of_page(request):
            return get_response(request)
        login = browser_sessions.login_secret(request.COOKIES.get(settings.SESSION_COOKIE_NAME))
        if not login and not request.path_info.startswith(_PATHS_WITHOUT_LOGIN):
            return get_response(request)
        return _Submission(request, login).respond(get_response)

    return respond


def _is_form_of_page(request: HttpRequest) -> bool:
    # What htmx sends are previews and tests, which change nothing.
    is_preview = "HX-Request" in request.headers
    if request.method != "POST" or not request.path_info.startswith(ADMIN) or is_preview:
        return False
    try:
        token = request.POST.get(TOKEN_FIELD, "")
    except UnreadablePostError:
        return False
    # A script may send the cookie's unmasked value, which is the same for all pages.
    return len(token) == int(CSRF_TOKEN_LENGTH)


class _Submission:
    """One request that sends a form."""

    def __init__(self, request: HttpRequest, login: str) -> None:
        self._request, self._login = request, login
        self._attempt = secrets.token_hex(8)
        self._page = _digest(request.POST[TOKEN_FIELD])[:12]
        self._contents = _digest(request.get_full_path(), *request.POST.lists(), *_files(request))

    def respond(self, get_response: Respond) -> HttpResponse:
        claim = Claim(self._record(self._login))
        deadline = clock.monotonic() + WAIT_SECONDS
        while (first := claim.take()) is not None:
            if first.result:
                return self._repeat(first.result) or get_response(self._request)
            if clock.monotonic() >= deadline:
                return _notice(is_done=False)
            database.release_connections()
            clock.sleep(POLL_SECONDS)
        response = get_response(self._request)
        self._keep(claim, response)
        return response

    def _key(self, login: str) -> str:
        browser = login or self._request.COOKIES.get(settings.CSRF_COOKIE_NAME, "")
        return _digest(browser, self._contents)

    def _record(self, login: str) -> FormRecord:
        form = _digest(self._key(login))[:23]
        return FormRecord(page=self._page, form=form, attempt=self._attempt)

    def _keep(self, claim: Claim, response: HttpResponse) -> None:
        cookie = response.cookies.get(settings.SESSION_COOKIE_NAME)
        new_login = browser_sessions.login_secret(cookie.value) if cookie else self._login
        is_same_login = new_login == self._login
        if is_same_login and (not new_login or _is_refusal(self._request, response)):
            claim.withdraw()
            return
        packed = _pack(response, needs_login=is_same_login)
        # The second click may come with the cookie that the first has got.
        for login in {self._login, new_login}:
            sealed = secretbox.seal_with(self._key(login), packed, purpose=PURPOSE)
            record = replace(self._record(login), result=sealed)
            if is_same_login:
                # Pause, Resume and Pause again are three actions, even from one page.
                claim.store(replace(record, ends_with_next="Location" in response))
            else:
                claim.store(replace(record, lifetime_seconds=LOGIN_RESULT_SECONDS))

    def _repeat(self, sealed: str) -> HttpResponse | None:
        """Return the first response again; None if its login has ended."""
        packed = secretbox.unseal_with(self._key(self._login), sealed, purpose=PURPOSE)
        result = _Result(**json.loads(zlib.decompress(packed)))
        cookie = self._request.COOKIES.get(settings.SESSION_COOKIE_NAME)
        if result.needs_login and browser_sessions.SessionStore(cookie).person().is_anonymous:
            return None
        if not result.status or clock.now() > result.at + RESULT_SECONDS:
            return _notice(is_done=True)
        body = result.body.encode("latin-1")
        response = HttpResponse(body, status=result.status, headers=result.headers)
        for line in result.cookies:
            response.cookies.load(line)
        return response


def _digest(*values: object) -> str:
    return hashlib.sha256(json.dumps(values).encode()).hexdigest()


def _files(request: HttpRequest) -> list[tuple[str, str]]:
    """Return the field and the hash of each uploaded file."""
    found = []
    for field, files in request.FILES.lists():
        for file in files:
            digest = hashlib.sha256()
            for chunk in file.chunks():
                digest.update(chunk)
            file.seek(0)
            found.append((field, digest.hexdigest()))
    return found


def _is_refusal(request: HttpRequest, response: HttpResponse) -> bool:
    """Return whether the form was not carried out, so that sending it again is a new try."""
    asks_for_login = "next" in parse_qs(urlsplit(response.get("Location", "")).query)
    levels = {message.level for message in messages.get_messages(request)}
    # The errors in a cookie that has come with the request are those of earlier forms.
    has_only_errors = levels == {messages.ERROR} and not request.COOKIES.get(
        settings.MESSAGE_COOKIE_NAME
    )
    return has_failed(response) or asks_for_login or has_only_errors


def _pack(response: HttpResponse, *, needs_login: bool) -> bytes:
    bare = _Result(at=clock.now(), needs_login=needs_login)
    if not response.streaming:
        whole = replace(
            bare,
            status=response.status_code,
            headers=dict(response.items()),
            cookies=tuple(cookie.OutputString() for cookie in response.cookies.values()),
            body=response.content.decode("latin-1"),
        )
        packed = zlib.compress(json.dumps(asdict(whole)).encode())
        if len(packed) <= RESULT_BYTES_MAX:
            return packed
    return zlib.compress(json.dumps(asdict(bare)).encode())


def _notice(*, is_done: bool) -> HttpResponse:
    context = {"title": "This form was sent before", "is_done": is_done}
    page = render_to_string("console/repeated_form.html", context)
    response = HttpResponse(page, status=HTTPStatus.CONFLICT)
    add_never_cache_headers(response)
    return response

"""Provides the table and the buttons for access keys on the admin page "Move from MinIO".

MinIO may have refused some access keys, or anonymous access to some public buckets, by means that
rs3gw does not have, such as an authorization plugin. After an import, these *doubtful* keys and
buckets could allow more than they did in MinIO. So the page lists them in a table, the *review*.

A doubtful key is normally imported turned off, but release 0.5.0 imported such keys turned on. Each
of the three buttons acts only on the rows about which nobody has decided yet:

- "turn-off" turns off the doubtful keys that are on, and makes the doubtful buckets private.
- "turn-on" turns on the keys that were imported turned off, unless MinIO is known to refuse them.
- "keep" leaves all keys and buckets as they are, and ends the warnings about them.
"""

from typing import Any

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseBadRequest
from django.views.decorators.http import require_POST

from rs3gw.common.web.pages import errors_as_messages, page, redirect_back
from rs3gw.common.web.results import show_result
from rs3gw.importing.minio import key_decisions
from rs3gw.people.core.roles import ADMIN_ONLY

# For the value of each button: the function that carries it out, and the message of success.
_DECISIONS = {
    "turn-off": (key_decisions.turn_off, "They are turned off."),
    "turn-on": (key_decisions.turn_on, "The keys are turned on."),
    "keep": (key_decisions.keep, "All keys stay as they are."),
}


def page_context(request: HttpRequest) -> dict[str, Any]:
    """Return the template context of `minio/_keys.html`, the table of keys to decide about.

    `key_review` is None for a user who is no admin, because the review names access keys.
    """
    return {"key_review": key_decisions.current() if request.user.has_perm(ADMIN_ONLY) else None}


# `page` serves the view at this path below the admin, with the URL name `admin:minio_keys`.
@page("move-from-minio/keys/", "minio_keys")
@require_POST
def decide(request: HttpRequest) -> HttpResponse:
    """Carry out the decision whose button an admin has pressed: turn off, turn on, or keep."""
    if not request.user.has_perm(ADMIN_ONLY):
        raise PermissionDenied
    decision = request.POST.get("decision", "")
    if decision not in _DECISIONS:
        return HttpResponseBadRequest("Press one of the buttons on the page Move from MinIO.")
    carry_out, success_message = _DECISIONS[decision]
    # An `Rs3gwError` ends the block, and its message is shown on the next page.
    with errors_as_messages(request):
        carry_out(author=request.user.get_username())
        show_result(request, success_message, warnings=[])
    return redirect_back(request, otherwise="admin:minio")

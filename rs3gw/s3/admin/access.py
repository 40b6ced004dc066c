"""Who may use S3, and with which access keys: a list, and a page for each user."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.contrib import messages
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.views.decorators.http import require_POST, require_safe

from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.pages import page, respond
from rs3gw.common.units import format_duration
from rs3gw.s3.accounts import access_keys, users
from rs3gw.s3.admin.addresses import address, demand
from rs3gw.s3.admin.forms import GrantForm, ProgramForm
from rs3gw.s3.admin.keys import show_secret
from rs3gw.s3.core.policies.templates import describe, policy_name, policy_text
from rs3gw.s3.models import AccessKey, S3User
from rs3gw.storage import selectors as storage

USERS_SHOWN = 500
NAMES_OFFERED = 500
OLD_AFTER = timedelta(days=365)
DAY_SECONDS = 86_400
OVERLAPS = (
    (DAY_SECONDS, "1 day"),
    (7 * DAY_SECONDS, "7 days"),
    (30 * DAY_SECONDS, "30 days"),
    (0, "0 days: end it now"),
)


@dataclass(frozen=True, slots=True)
class Grant:
    """An inline policy; `words` says what it allows, "" when it comes from no template."""

    name: str
    words: str
    text: str


@dataclass(frozen=True, slots=True)
class KeyRow:
    """An access key on its user's page; `state` is a word and the style of its badge."""

    key: AccessKey
    state: tuple[str, str]
    is_usable: bool
    is_old: bool
    url: str


@page("access/", "access")
@require_safe
def show_users(request: HttpRequest) -> HttpResponse:
    """Show accounts and users with the use of their keys."""
    demand(request, "s3.view_s3user")
    find = request.GET.get("find", "").strip()
    found, total = users.list_users(find=find, limit=USERS_SHOWN)
    rows = [
        {
            "summary": summary,
            "url": address("access-user", user=summary.user.user_id),
            "permissions": [
                *(grant.words or grant.name for grant in _grants(summary.user)),
                *(f"policy {name}" for name in summary.user.attached_policies),
                *(f"group {name}" for name in summary.user.groups),
            ],
        }
        for summary in found
    ]
    context = {
        "title": "Access keys",
        "find": find,
        "rows": rows,
        "hidden_count": max(0, total - len(rows)),
    }
    return respond(request, "s3/access.html", context)


def _grants(user: S3User) -> list[Grant]:
    return [Grant(name, describe(text), text) for name, text in sorted(user.policies.items())]


@page("access/user/", "access-user")
def show_user(request: HttpRequest) -> HttpResponse:
    demand(request, "s3.view_s3user")
    user = users.find_user(request.GET.get("user", ""))
    if user is None:
        raise Http404("There is no such user.")
    if request.method == "POST":
        return _act(request, user)
    return _show(request, user, GrantForm())


def _show(request: HttpRequest, user: S3User, form: GrantForm) -> HttpResponse:
    now = clock.utcnow()
    context = {
        "title": user.display_name or user.user_id,
        "user_shown": user,
        "grants": _grants(user),
        "keys": [_key_row(key, now) for key in access_keys.keys_of(user)],
        "form": form,
        "overlaps": OVERLAPS,
        "bucket_names": _bucket_names(),
    }
    return respond(request, "s3/user.html", context)


def _key_row(key: AccessKey, now: datetime) -> KeyRow:
    is_usable = key.is_enabled and not key.has_ended(now)
    if not key.is_enabled:
        state = ("Disabled", "off")
    elif key.ends_at is None:
        state = ("In use", "ok")
    elif is_usable:
        state = (f"Ends in {format_duration((key.ends_at - now).total_seconds())}", "warn")
    else:
        state = ("Ended", "off")
    is_old = is_usable and key.ends_at is None and now - key.created_at > OLD_AFTER
    return KeyRow(key, state, is_usable, is_old, address("access-key", key=key.access_key_id))


def _act(request: HttpRequest, user: S3User) -> HttpResponse:
    author = request.user.get_username()
    action = request.POST.get("action")
    here = HttpResponseRedirect(address("access-user", user=user.user_id))
    try:
        if action == "new-key":
            demand(request, "s3.change_accesskey")
            name = request.POST.get("name", "")[:100]
            made = access_keys.create_access_key(name=name, owner=user.user_id, author=author)
            return show_secret(request, *made)
        demand(request, "s3.change_s3user")
        if action == "grant":
            form = GrantForm(request.POST)
            if not form.is_valid():
                return _show(request, user, form)
            grant(user, form.cleaned_data, author)
        elif action == "revoke":
            users.delete_user_policy(user, request.POST.get("policy", ""), author=author)
        elif action in ("disable", "enable"):
            users.update_user(user, is_enabled=action == "enable", author=author)
        else:
            messages.error(request, "Unknown action.")
            return here
    except Rs3gwError as error:
        messages.error(request, error.message)
    else:
        messages.success(request, "Saved. Other nodes follow within seconds.")
    return here


def grant(user: S3User, given: Mapping[str, str], author: str) -> None:
    kind, bucket = given["may"], given["bucket"]
    text = policy_text(kind, bucket, sees_names=bool(given["sees_names"]))
    users.put_user_policy(user, policy_name(kind, bucket), text, author=author)


@page("access/new/", "access-new")
def new_program(request: HttpRequest) -> HttpResponse:
    """Create a user with a policy and its first access key on one page."""
    for right in ("s3.change_s3user", "s3.change_accesskey"):
        demand(request, right)
    form = ProgramForm(request.POST or None)
    if request.method == "POST" and form.is_valid():
        try:
            made = _make_program(form.cleaned_data, request.user.get_username())
        except Rs3gwError as error:
            form.add_error(None, error.message)
        else:
            return show_secret(request, *made)
    context = {"title": "New user", "form": form, "bucket_names": _bucket_names()}
    return respond(request, "s3/new_user.html", context)


def _bucket_names() -> list[str]:
    return [bucket.name for bucket in storage.list_buckets()[:NAMES_OFFERED]]


def _make_program(given: Mapping[str, str], author: str) -> tuple[AccessKey, str]:
    user = users.create_user(
        user_id=given["user_id"] or None,
        display_name=given["display_name"],
        account_id=given["account"],
        author=author,
    )
    if given["account"]:
        grant(user, given, author)
    return access_keys.create_access_key(owner=user.user_id, author=author)


@page("access/key/", "access-key")
@require_POST
def change_key(request: HttpRequest) -> HttpResponse:
    """Rotate, disable or enable an access key, or cancel its end."""
    key = access_keys.find_key(request.GET.get("key", ""))
    if key is None:
        raise Http404("There is no such access key.")
    demand(request, "s3.change_accesskey")
    author = request.user.get_username()
    action = request.POST.get("action", "")
    back = HttpResponseRedirect(address("access-user", user=key.owner))
    try:
        if action == "rotate":
            return _rotate(request, key, author)
        if action == "disable":
            access_keys.disable_access_key(key, author=author)
        elif action == "keep":
            access_keys.end_access_key(key, None, author=author)
        elif action == "enable":
            if key.has_ended(clock.utcnow()):
                access_keys.end_access_key(key, None, author=author)
            if not key.is_enabled:
                access_keys.enable_access_key(key, author=author)
        else:
            messages.error(request, "Unknown action.")
            return back
    except Rs3gwError as error:
        messages.error(request, error.message)
    else:
        messages.success(request, f"Saved {key.access_key_id}. Other nodes follow within seconds.")
    return back


def _rotate(request: HttpRequest, key: AccessKey, author: str) -> HttpResponse:
    overlaps = {str(seconds): seconds for seconds, _ in OVERLAPS}
    seconds = overlaps.get(request.POST.get("overlap", ""), OVERLAPS[1][0])
    made = access_keys.rotate_access_key(key, overlap_seconds=seconds, author=author)
    until = f"accepted for {format_duration(seconds)} more" if seconds else "refused now"
    return show_secret(request, *made, f"The old key {key.access_key_id} is {until}.")

"""Admin pages for S3 access: the list of users, a user's page, access keys and sessions."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.conf import settings
from django.contrib import messages
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.views.decorators.http import require_POST, require_safe

from replication.regions.grants.admin import grants_table
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import format_duration
from rs3gw.common.web.pages import errors_as_messages, page, respond
from rs3gw.common.web.results import show_result
from rs3gw.s3.accounts import access_keys, cached_users, makers, sessions, users
from rs3gw.s3.accounts.iam_entities import label_of
from rs3gw.s3.admin import access_warnings, policy_warnings
from rs3gw.s3.admin.addresses import admin_url, require_permission
from rs3gw.s3.admin.forms import GrantForm, UserWithKeyForm
from rs3gw.s3.admin.keys import show_secret
from rs3gw.s3.core.policies.review import review, warnings
from rs3gw.s3.core.policies.templates import describe_template_policy, policy_name, policy_text
from rs3gw.s3.models import AccessKey, S3Group, S3Policy, S3User
from rs3gw.s3.sts.issued_sessions import list_sessions
from rs3gw.storage import selectors as storage

USERS_SHOWN = 500
BUCKET_SUGGESTIONS_MAX = 500
OLD_KEY_AGE = timedelta(days=365)
DAY_SECONDS = 86_400
OVERLAPS = (
    (DAY_SECONDS, "1 day"),
    (7 * DAY_SECONDS, "7 days"),
    (30 * DAY_SECONDS, "30 days"),
    (0, "0 days: end it now"),
)


@dataclass(frozen=True, slots=True)
class InlinePolicyRow:
    """An inline policy; `summary` says what it allows, "" when it comes from no template."""

    name: str
    summary: str
    text: str


@dataclass(frozen=True, slots=True)
class KeyRow:
    """An access key on its user's page; `state` is the text and the tone of its badge."""

    key: AccessKey
    state: tuple[str, str]
    is_usable: bool
    is_old: bool
    url: str

    def maker(self) -> str:
        return makers.of_key(self.key.access_key_id)


@page("access/", "access")
@require_safe
def show_users(request: HttpRequest) -> HttpResponse:
    """Show accounts and users with the use of their keys."""
    require_permission(request, "s3.view_s3user")
    find = request.GET.get("find", "").strip()
    summaries, total = users.list_users(find=find, limit=USERS_SHOWN)
    rows = [
        {
            "summary": summary,
            "url": admin_url("access-user", user=summary.user.user_id),
            "mark": policy_warnings.warning_badge(map(review, summary.user.policies.values())),
            "permissions": [
                *(grant.summary or grant.name for grant in _inline_policy_rows(summary.user)),
                *(f"policy {label_of('policy', name)}" for name in summary.user.attached_policies),
                *(f"group {label_of('group', name)}" for name in summary.user.groups),
            ],
        }
        for summary in summaries
    ]
    context = {
        "title": "Access keys",
        "find": find,
        "rows": rows,
        "hidden_count": max(0, total - len(rows)),
    }
    return respond(request, "s3/access.html", context)


def _inline_policy_rows(user: S3User) -> list[InlinePolicyRow]:
    return [
        InlinePolicyRow(name, describe_template_policy(text), text)
        for name, text in sorted(user.policies.items())
    ]


def _policy_warnings(user: S3User) -> list[str]:
    """Return the warnings about all policies that apply to a user or to one of its keys."""
    of_groups = S3Group.objects.filter(name__in=user.groups, is_enabled=True)
    names = set(user.attached_policies).union(*(one.attached_policies for one in of_groups))
    named = S3Policy.objects.filter(name__in=names).order_by("name")
    keys = AccessKey.objects.filter(owner=user.user_id).exclude(policy="")
    texts = [
        *((f"Named policy {one.name}", one.document) for one in named),
        *((f"Policy of the key {key.access_key_id}", key.policy) for key in keys),
    ]
    others = [f"{title}. {warning}" for title, text in texts for warning in warnings(text)]
    return policy_warnings.about_inline_policies(user) + others


@page("access/user/", "access-user")
def show_user(request: HttpRequest) -> HttpResponse:
    require_permission(request, "s3.view_s3user")
    user = users.find_user(request.GET.get("user", ""))
    if user is None:
        raise Http404("There is no such user.")
    if request.method == "POST":
        return _change_user(request, user)
    return _render_user(request, user, GrantForm())


def _render_user(request: HttpRequest, user: S3User, form: GrantForm) -> HttpResponse:
    now, keys = clock.utcnow(), AccessKey.objects.filter(owner=user.user_id)
    principal = cached_users.principal_of(user.account_id or user.user_id, user.user_id)
    context = {
        "title": user.display_name or user.user_id,
        "user_shown": user,
        "arn": principal.arn_in(principal.number),
        "group_labels": [(name, label_of("group", name)) for name in user.groups],
        "policy_labels": [(name, label_of("policy", name)) for name in user.attached_policies],
        "grants": _inline_policy_rows(user),
        "warnings": _policy_warnings(user),
        "keys": [_key_row(key, now) for key in keys.order_by("-created_at")],
        "destinations": grants_table("account", user.user_id),
        "form": form,
        "overlaps": OVERLAPS,
        "bucket_names": bucket_names(),
    }
    return respond(request, "s3/user.html", context)


def _key_row(key: AccessKey, now: datetime) -> KeyRow:
    is_usable = key.is_enabled and not key.has_ended(now)
    if not key.is_enabled:
        state = ("Disabled", "off")
    elif is_usable and cached_users.is_disabled(key.owner):
        state = ("User or team disabled", "off")
    elif key.ends_at is None:
        state = ("In use", "ok")
    elif is_usable:
        state = (f"Ends in {format_duration((key.ends_at - now).total_seconds())}", "warn")
    else:
        state = ("Ended", "off")
    is_old = is_usable and key.ends_at is None and now - key.created_at > OLD_KEY_AGE
    return KeyRow(key, state, is_usable, is_old, admin_url("access-key", key=key.access_key_id))


def _change_user(request: HttpRequest, user: S3User) -> HttpResponse:
    author = request.user.get_username()
    action = request.POST.get("action")
    here = HttpResponseRedirect(admin_url("access-user", user=user.user_id))
    with errors_as_messages(request):
        if action == "new-key":
            require_permission(request, "s3.change_accesskey")
            name = request.POST.get("name", "")[:100]
            created = access_keys.create_access_key(name=name, owner=user.user_id, author=author)
            return show_secret(request, *created)
        require_permission(request, "s3.change_s3user")
        obstacles = []
        if action == "grant":
            form = GrantForm(request.POST)
            if not form.is_valid():
                return _render_user(request, user, form)
            add_template_policy(user, form.cleaned_data, author)
            obstacles = access_warnings.about_permission(user.user_id, form.cleaned_data["bucket"])
        elif action == "revoke":
            users.delete_user_policy(user, request.POST.get("policy", ""), author=author)
        elif action in ("disable", "enable"):
            users.update_user(user, is_enabled=action == "enable", author=author)
        else:
            messages.error(request, "Unknown action.")
            return here
        if action in ("grant", "enable"):
            obstacles = access_warnings.about_users([user.user_id]) or obstacles
        show_result(request, "Saved. Other nodes follow within seconds.", obstacles)
    return here


def add_template_policy(user: S3User, values: Mapping[str, str], author: str) -> None:
    kind, bucket = values["may"], values["bucket"]
    text = policy_text(kind, bucket, sees_names=bool(values["sees_names"]))
    users.put_user_policy(user, policy_name(kind, bucket), text, author=author)


@page("access/new/", "access-new")
def new_user(request: HttpRequest) -> HttpResponse:
    """Create a user with a policy and its first access key on one page."""
    require_permission(request, "s3.change_s3user")
    require_permission(request, "s3.change_accesskey")
    form = UserWithKeyForm(request.POST or None)
    if form.is_valid():
        try:
            created = _create_user_with_key(form.cleaned_data, request.user.get_username())
        except Rs3gwError as error:
            form.add_error(None, error.message)
        else:
            for warning in access_warnings.about_permission(
                created[0].owner, form.cleaned_data["bucket"]
            ):
                messages.warning(request, warning)
            return show_secret(request, *created)
    context = {"title": "New user", "form": form, "bucket_names": bucket_names()}
    return respond(request, "s3/new_user.html", context)


def bucket_names() -> list[str]:
    return storage.bucket_names(limit=BUCKET_SUGGESTIONS_MAX)


def _create_user_with_key(values: Mapping[str, str], author: str) -> tuple[AccessKey, str]:
    user = users.create_user(
        user_id=values["user_id"] or None,
        display_name=values["display_name"],
        account_id=values["account"],
        author=author,
    )
    if values["account"]:
        add_template_policy(user, values, author)
    return access_keys.create_access_key(owner=user.user_id, author=author)


@page("access/key/", "access-key")
@require_POST
def change_key(request: HttpRequest) -> HttpResponse:
    """Rotate, disable or enable an access key, or cancel its end."""
    key = access_keys.find_key(request.GET.get("key", ""))
    if key is None:
        raise Http404("There is no such access key.")
    require_permission(request, "s3.change_accesskey")
    author = request.user.get_username()
    action = request.POST.get("action", "")
    back = HttpResponseRedirect(admin_url("access-user", user=key.owner))
    with errors_as_messages(request):
        if action == "rotate":
            return _rotate_key(request, key, author)
        if action == "disable":
            access_keys.disable_access_key(key, author=author)
        elif action == "keep":
            access_keys.set_access_key_expiry(key, None, author=author)
        elif action == "enable":
            if key.has_ended(clock.utcnow()):
                access_keys.set_access_key_expiry(key, None, author=author)
            if not key.is_enabled:
                access_keys.enable_access_key(key, author=author)
        else:
            messages.error(request, "Unknown action.")
            return back
        show_result(
            request,
            f"Saved {key.access_key_id}. Other nodes follow within seconds.",
            [] if action == "disable" else access_warnings.about_users([key.owner]),
        )
    return back


def _rotate_key(request: HttpRequest, key: AccessKey, author: str) -> HttpResponse:
    overlaps = {str(seconds): seconds for seconds, _ in OVERLAPS}
    seconds = overlaps.get(request.POST.get("overlap", ""), OVERLAPS[1][0])
    created = access_keys.rotate_access_key(key, overlap_seconds=seconds, author=author)
    until = f"accepted for {format_duration(seconds)} more" if seconds else "refused now"
    return show_secret(request, *created, f"The old key {key.access_key_id} is {until}.")


@page("access/sessions/", "access-sessions")
def show_sessions(request: HttpRequest) -> HttpResponse:
    """List the sessions of temporary credentials, or end some."""
    require_permission(request, "s3.view_accesskey")
    find = request.GET.get("find", "")
    if request.method == "POST":
        require_permission(request, "s3.change_accesskey")
        key_id, user = request.POST.get("access_key_id", ""), request.POST.get("user", "")
        with errors_as_messages(request):
            sessions.revoke_sessions(
                access_key_id=key_id, user=user, author=request.user.get_username()
            )
            ended = f"all sessions of {user}" if user else f"the session {key_id}"
            messages.success(request, f"Ended {ended}. Other nodes follow within seconds.")
        return HttpResponseRedirect(admin_url("access-sessions", find=find))
    context = {
        "title": "Sessions",
        "find": find,
        "listed": list_sessions(find),
        "issuer": settings.RS3GW_OIDC_ISSUER,
        "account": settings.RS3GW_STS_ACCOUNT,
    }
    return respond(request, "s3/sessions.html", context)

"""The admin site: Django's own, with the overview as its first page.

Every page shows its region, because operators have the admins of several regions open, and the
node that has answered.
"""

from functools import wraps
from typing import Any

from django.conf import settings
from django.contrib import admin
from django.contrib.auth.views import PasswordChangeView
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import render
from django.urls import URLPattern, URLResolver, path, reverse

from rs3gw.common import identity, node_confirmation
from rs3gw.common.environment import rehearsal_mark
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.identity import IdentityError
from rs3gw.common.web.pages import member_rules, registered
from rs3gw.console import navigation, overview
from rs3gw.console.manual import manual_files
from rs3gw.people import members
from rs3gw.people.core.roles import CONFIRM_NODE
from rs3gw.people.login import AdminLoginView, OwnPasswordForm, sso_provider

OWN_PAGES = ("index", "logout", "password_change", "password_change_done", "jsi18n")
member_rules.update(dict.fromkeys(OWN_PAGES, members.any_member))


def node_name() -> str:
    try:
        return identity.load().node_id
    except IdentityError:
        return ""


def rehearsal_context(request: HttpRequest) -> dict[str, str]:
    """Give every page the text of a rehearsal's banner, whoever looks at it."""
    return {"rehearsal": rehearsal_mark.EFFECT if node_confirmation.is_rehearsal() else ""}


def _unconfirmed_banner(request: HttpRequest) -> dict[str, object] | None:
    """Return the contents of the banner of a restored or copied node."""
    mark = node_confirmation.unconfirmed_mark()
    if mark is None:
        return None
    is_confirmable = not node_confirmation.why_not_confirmable() and request.user.has_perm(
        CONFIRM_NODE
    )
    return {"text": f"{mark.reason} {node_confirmation.EFFECT}", "is_confirmable": is_confirmable}


class Rs3gwAdminSite(admin.AdminSite):
    site_title = "rs3gw"
    site_header = "rs3gw"
    index_title = "Overview"
    enable_nav_sidebar = False
    site_url = None
    empty_value_display = "–"
    password_change_done_template = "admin/password_changed.html"  # noqa: S105

    def has_permission(self, request: HttpRequest) -> bool:
        user = request.user
        return user.is_active and (user.is_staff or members.is_member(user))

    def admin_view(self, view: Any, cacheable: bool = False) -> Any:  # noqa: FBT001, FBT002
        """Wrap a page, also one of a model, so that members need a rule that admits them."""

        @wraps(view)
        def admit(request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
            if not request.user.is_staff:
                rule = member_rules.get(getattr(request.resolver_match, "url_name", ""))
                if rule is None:
                    raise members.NotForMember("This page is not for members of teams.")
                members.grant_for_request(request.user, rule(request, **kwargs))
            try:
                return view(request, *args, **kwargs)
            except Rs3gwError as error:
                if not error.retryable:
                    raise
                context = {"title": "This is not possible now", "advice": error.message}
                context |= self.each_context(request)
                return render(request, "console/error.html", context, status=503)

        return super().admin_view(admit, cacheable)

    def each_context(self, request: HttpRequest) -> dict[str, Any]:
        context = super().each_context(request)
        menu = navigation.Menu()
        is_staff = context["has_permission"] and request.user.is_staff
        if context["has_permission"] and not is_staff:
            menu = navigation.member_menu(request.path_info)
        elif is_staff:
            has_perm: Any = request.user.has_perm
            menu = navigation.staff_menu(
                request.path_info, navigation.pending_decision_counts(), has_perm
            )
        context.update(
            node_name=node_name(),
            region_name=settings.RS3GW_REGION,
            release=settings.RS3GW_VERSION,
            unconfirmed=_unconfirmed_banner(request) if is_staff else None,
            menu=menu,
            section=menu.parent,
            help_url=manual_files.url_of(navigation.manual_section_for(request.path_info)),
        )
        return context

    def index(  # type: ignore[override]
        self, request: HttpRequest, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        if not request.user.is_staff:
            return HttpResponseRedirect(reverse("admin:buckets"))
        return overview.overview_page(request)

    def login(
        self, request: HttpRequest, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        if request.method == "GET" and self.has_permission(request):
            return HttpResponseRedirect(reverse("admin:index"))
        context = {
            **self.each_context(request),
            "title": "Log in",
            "subtitle": None,
            "app_path": request.get_full_path(),
            "username": request.user.get_username(),
            "sign_on": sso_provider(),
            **(extra_context or {}),
        }
        request.current_app = self.name
        view = AdminLoginView.as_view(
            extra_context=context, template_name="admin/login.html", next_page="admin:index"
        )
        answer = view(request)
        assert isinstance(answer, HttpResponse)
        return answer

    def password_change(
        self, request: HttpRequest, extra_context: dict[str, Any] | None = None
    ) -> Any:
        request.current_app = self.name
        return PasswordChangeView.as_view(
            form_class=OwnPasswordForm,
            template_name="admin/password_form.html",
            success_url=reverse("admin:password_change_done"),
            extra_context=self.each_context(request) | (extra_context or {}),
        )(request)

    def get_app_list(self, request: HttpRequest, app_label: str | None = None) -> list[Any]:
        """Hide Django's list of models."""
        return []

    def app_index(  # type: ignore[override]
        self, request: HttpRequest, app_label: str, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        return HttpResponseRedirect(reverse("admin:inner"))

    def get_urls(self) -> list[URLPattern | URLResolver]:
        pages = [
            path(route, self.admin_view(view), name=name)
            for name, (route, view) in registered.items()
        ]
        return [*pages, *super().get_urls()]

"""Health checks, and access to the metrics page."""

import hmac
from typing import Any

from django.conf import settings
from django.contrib.auth.models import AnonymousUser
from django.db import Error as DatabaseError
from django.db import connection
from django.http import HttpRequest, HttpResponse
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_safe
from rest_framework.authentication import BaseAuthentication, get_authorization_header
from rest_framework.permissions import BasePermission
from rest_framework.request import Request
from rest_framework.views import APIView

from cluster import selectors as cluster
from cluster.core.node import NodeState
from replication.repair import catch_up
from rs3gw.common import stopping
from rs3gw.common.identity import IdentityError
from rs3gw.console import metrics

SCRAPER = "metrics-token"


@never_cache
@require_safe
def live(request: HttpRequest) -> HttpResponse:
    """Return 200 while this process answers."""
    return HttpResponse("ok", content_type="text/plain")


@never_cache
@require_safe
def ready(request: HttpRequest) -> HttpResponse:
    """Return 200 while this node accepts clients, else 503 and the reason."""
    reason = why_not_ready()
    status = 503 if reason else 200
    return HttpResponse(reason or "ok", status=status, content_type="text/plain")


def why_not_ready() -> str:
    if stopping.is_stopping():
        return "stopping"
    try:
        with connection.cursor() as cursor:
            cursor.execute("SELECT 1")
        node, removal = cluster.self_info(), cluster.own_removal()
    except DatabaseError:
        return "database"
    except IdentityError:
        return "not initialised"
    if removal is not None:
        return "removed"
    if node.waits_because:
        return f"{node.state}: {node.waits_because}"
    return catch_up.why_not_ready() if node.state == NodeState.ACTIVE else node.state.value


class MetricsToken(BaseAuthentication):
    """`Authorization: Bearer` with RS3GW_METRICS_TOKEN, for Prometheus."""

    def authenticate(self, request: Request) -> tuple[AnonymousUser, str] | None:
        kind, _, sent = get_authorization_header(request).partition(b" ")
        expected = settings.RS3GW_METRICS_TOKEN.encode()
        is_right = kind.lower() == b"bearer" and hmac.compare_digest(sent.strip(), expected)
        return (AnonymousUser(), SCRAPER) if expected and is_right else None

    def authenticate_header(self, request: Request) -> str:
        return 'Bearer realm="metrics"'


class IsScraperOrStaff(BasePermission):
    def has_permission(self, request: Request, view: APIView) -> bool:
        return request.auth == SCRAPER or bool(request.user and request.user.is_staff)


class MetricsView(APIView):
    authentication_classes = (MetricsToken, *APIView.authentication_classes)
    permission_classes = (IsScraperOrStaff,)
    schema = None

    def perform_content_negotiation(self, request: Request, force: bool = False) -> Any:  # noqa: FBT001, FBT002
        """Accept any Accept header: the page has one format."""
        return super().perform_content_negotiation(request, force=True)

    def get(self, request: Request) -> HttpResponse:
        return HttpResponse(metrics.page(), content_type=metrics.CONTENT_TYPE)

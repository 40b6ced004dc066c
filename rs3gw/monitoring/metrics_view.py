"""The `/metrics` view and its authentication."""

import hmac
from typing import Any

from django.conf import settings
from django.contrib.auth.models import AnonymousUser
from django.http import HttpResponse
from rest_framework.authentication import BaseAuthentication, get_authorization_header
from rest_framework.permissions import BasePermission
from rest_framework.request import Request
from rest_framework.views import APIView

from rs3gw.common.rest import public_status
from rs3gw.monitoring import prometheus_metrics

SCRAPER = "metrics-token"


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
        if public_status.is_open(view, request.method):
            return True
        return request.auth == SCRAPER or bool(request.user and request.user.is_staff)


class MetricsView(public_status.PublicStatus, APIView):
    authentication_classes = (MetricsToken, *APIView.authentication_classes)
    permission_classes = (IsScraperOrStaff,)
    schema = None

    def perform_content_negotiation(self, request: Request, force: bool = False) -> Any:  # noqa: FBT001, FBT002
        """Accept any Accept header: the page has one format."""
        return super().perform_content_negotiation(request, force=True)

    def get(self, request: Request) -> HttpResponse:
        return HttpResponse(
            prometheus_metrics.render_metrics(), content_type=prometheus_metrics.CONTENT_TYPE
        )

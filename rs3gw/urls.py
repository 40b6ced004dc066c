"""Paths of the control plane on the S3 port. Everything else on that port is S3.

A web process imports this module, and with it the admin and the API, at their first request.
"""

from django.contrib import admin
from django.urls import include, path, re_path
from django.views.generic import RedirectView

from rs3gw.monitoring import health_urls, metrics_view, site_health
from rs3gw.teams import invitation_pages

admin.autodiscover()

handler403 = "rs3gw.console.error_pages.forbidden"
handler404 = "rs3gw.console.error_pages.not_found"
urlpatterns = [
    path("admin/account/invitation/", invitation_pages.accept, name="invitation"),
    path("admin/account/", include("rs3gw.people.urls")),
    path("admin/", admin.site.urls),
    path("admin", RedirectView.as_view(pattern_name="admin:index")),
    path("api/cluster/", include("cluster.api.urls")),
    path("api/", include("rs3gw.api.urls")),
    path("api/", include("replication.urls")),
    path("api/", include("rs3gw.alerts.api.urls")),
    path("api/", include("rs3gw.notifications.api")),
    path("api/", include("rs3gw.s3.api.urls")),
    path("api/", include("rs3gw.s3.tiers.api")),
    path("api/", include("rs3gw.usage.api")),
    path("api/", include("rs3gw.kms.api")),
    path("api/", include("rs3gw.backup.api")),
    path("api/", include("rs3gw.config.api")),
    path("api/", include("rs3gw.importing.buckets.api")),
    path("api/", include("rs3gw.importing.minio.api")),
    path("api/", include("rs3gw.people.api.urls")),
    path("api/", include("rs3gw.teams.api")),
    path("api/", include("rs3gw.teams.invitation_api")),
    re_path(r"^api/?$", RedirectView.as_view(pattern_name="api-docs")),
    re_path(r"^metrics/?$", metrics_view.MetricsView.as_view(), name="metrics"),
    *health_urls.urlpatterns,
    re_path(r"^healthz/region/?$", site_health.site_health_check),
    re_path(r"^healthz/buckets/(?P<name>[^/]+)/?$", site_health.site_health_check),
]

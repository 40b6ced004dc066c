"""Paths of the health checks that a node answers without loading the admin and the API."""

from django.urls import path, re_path

from rs3gw.monitoring import health_checks

urlpatterns = [
    # For `mc ready`, and load balancers that were set up for MinIO.
    path("minio/health/live", health_checks.liveness),
    re_path(r"^minio/health/(?:ready|cluster/read)$", health_checks.readiness),
    path("minio/health/cluster", health_checks.quorum),
    re_path(r"^healthz/live/?$", health_checks.liveness, name="live"),
    re_path(r"^healthz/processes/?$", health_checks.processes),
    re_path(r"^healthz/ready/?$", health_checks.readiness, name="ready"),
    re_path(r"^healthz/quorum/?$", health_checks.quorum),
]

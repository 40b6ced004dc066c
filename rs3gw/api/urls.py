"""URLs of the console's API."""

from rest_framework.routers import SimpleRouter

from rs3gw.api import (
    audit_log,
    background_tasks,
    buckets,
    checklist_view,
    cluster,
    description,
    link_charts,
    overview_view,
    settings,
    work,
)
from rs3gw.common.rest.api_paths import api_path
from rs3gw.monitoring import site_health

router = SimpleRouter()
router.trailing_slash = "/?"
router.register("buckets", buckets.BucketViewSet, basename="bucket")
router.register("audit", audit_log.AuditViewSet, basename="audit")
urlpatterns = [
    api_path("overview", overview_view.OverviewView.as_view(), name="overview"),
    api_path("checklist", checklist_view.ChecklistView.as_view(), name="checklist"),
    api_path(
        "checklist/<str:item>/dismiss",
        checklist_view.DismissView.as_view(),
        name="checklist-dismiss",
    ),
    api_path(
        "checklist/<str:item>/restore",
        checklist_view.RestoreView.as_view(),
        name="checklist-restore",
    ),
    api_path("cluster/status", cluster.StatusView.as_view(), name="cluster-status"),
    api_path("cluster/replication", cluster.ReplicationView.as_view(), name="cluster-replication"),
    api_path("cluster/bucket-health", site_health.SiteHealthView.as_view(), name="bucket-health"),
    api_path("settings", settings.SettingsView.as_view(), name="settings"),
    api_path("cluster/history", link_charts.HistoryView.as_view(), name="cluster-history"),
    api_path("tasks", background_tasks.TaskListView.as_view(), name="tasks"),
    api_path("work", work.WorkListView.as_view(), name="work"),
    api_path("work/<str:work_id>/<str:action>", work.WorkActionView.as_view(), name="work-action"),
    api_path("schema/", description.SchemaView.as_view(), name="api-schema"),
    api_path("docs/", description.docs, name="api-docs"),
    *router.urls,
]

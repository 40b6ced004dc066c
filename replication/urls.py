"""Paths of the REST API."""

from rest_framework.routers import SimpleRouter

from replication.log.api import bandwidth_views, failures, lanes, links
from replication.regions.conflicts import api as conflicts
from replication.regions.connections.api import pairing, regions
from replication.regions.copying import api as jobs
from replication.regions.delete_guard import api as held_deletes
from replication.regions.failover import api as failover
from replication.regions.grants import api as grants
from replication.regions.instances import api as instances
from replication.regions.mirrors import api as mirrors
from replication.regions.openings import api as openings
from replication.regions.outages import api as outages
from replication.regions.rules.api import preview_view, rule_views
from replication.regions.standby import api as held_changes
from replication.regions.sync_status import api as sync_status
from replication.regions.tracing import api as trace
from replication.repair.api import comparisons, disks, evictions, healing, placement, protection
from rs3gw.common.rest.api_paths import api_path

router = SimpleRouter()
router.trailing_slash = "/?"
router.register("regions", regions.RegionViewSet, basename="region")
router.register("rules", rule_views.RuleViewSet, basename="rule")
router.register("lanes", lanes.LaneViewSet, basename="lane")
router.register("deliveries", lanes.DeliveryViewSet, basename="delivery")
router.register("events", lanes.EventViewSet, basename="event")
router.register("comparisons", comparisons.ComparisonViewSet, basename="comparison")
router.register("evictions", evictions.EvictionViewSet, basename="eviction")
router.register("quarantine", evictions.QuarantineViewSet, basename="quarantine")
router.register("jobs", jobs.CopyJobViewSet, basename="copy-job")
router.register("held-deletes", held_deletes.DeleteHoldViewSet, basename="delete-hold")
router.register("conflicts", conflicts.ConflictViewSet, basename="conflict")
router.register("disks", disks.DiskViewSet, basename="disk")
router.register("cluster/healing/jobs", healing.HealingJobViewSet, basename="healing-job")
router.register("cluster/healing/damaged", healing.DamagedViewSet, basename="damaged-body")
urlpatterns = [
    api_path("cluster/healing", healing.HealingView.as_view(), name="healing"),
    api_path(
        "cluster/nodes/<str:node_id>/effects",
        outages.EffectsView.as_view(),
        name="node-effects",
    ),
    api_path("cluster/placement", placement.PlacementView.as_view(), name="placement"),
    api_path("cluster/placement/map", placement.PlacementMapView.as_view(), name="placement-map"),
    api_path("cluster/maintenance", placement.MaintenanceListView.as_view(), name="maintenance"),
    api_path(
        "cluster/nodes/<str:node_id>/maintenance",
        placement.MaintenanceView.as_view(),
        name="node-maintenance",
    ),
    api_path("cluster/links", links.LinksView.as_view(), name="cluster-links"),
    api_path("bandwidth", bandwidth_views.BandwidthView.as_view(), name="bandwidth"),
    api_path("bandwidth/lift", bandwidth_views.LiftView.as_view(), name="bandwidth-lift"),
    api_path("regions/invite", pairing.InviteView.as_view(), name="region-invite"),
    api_path("regions/pair", pairing.PairView.as_view(), name="region-pair"),
    api_path("replication/pause", regions.PauseAllView.as_view(), name="pause-all"),
    api_path("replication/resume", regions.ResumeAllView.as_view(), name="resume-all"),
    api_path("regions/try", regions.TryRegionView.as_view(), name="region-try"),
    api_path("regions/<str:name>/pause", regions.PauseRegionView.as_view(), name="region-pause"),
    api_path("regions/<str:name>/resume", regions.ResumeRegionView.as_view(), name="region-resume"),
    api_path("regions/<str:name>/remove", regions.RemoveRegionView.as_view(), name="region-remove"),
    api_path("regions/<str:name>/key", pairing.KeyView.as_view(), name="region-key"),
    api_path("regions/<str:name>/shares", pairing.SharesView.as_view(), name="region-shares"),
    api_path("rules/preview", preview_view.RulePreviewView.as_view(), name="rule-preview"),
    api_path(
        "rules/<str:name>/revisions", rule_views.RuleRevisionsView.as_view(), name="rule-revisions"
    ),
    api_path("rules/<str:name>/restore", rule_views.RuleRestoreView.as_view(), name="rule-restore"),
    api_path("cluster/sync", sync_status.SyncView.as_view(), name="cluster-sync"),
    api_path("topology", sync_status.TopologyView.as_view(), name="topology"),
    api_path("protection", protection.ProtectionView.as_view(), name="protection"),
    api_path(
        "protection/preview", protection.ProtectionPreviewView.as_view(), name="protection-preview"
    ),
    api_path(
        "protection/progress",
        protection.ProtectionProgressView.as_view(),
        name="protection-progress",
    ),
    api_path(
        "protection/objects", protection.DegradedObjectsView.as_view(), name="degraded-objects"
    ),
    api_path("outage", outages.OutageView.as_view(), name="outage"),
    api_path("trace", trace.TraceView.as_view(), name="trace"),
    api_path("trace/copy", trace.CopyView.as_view(), name="trace-copy"),
    api_path("failures", failures.FailuresView.as_view(), name="failures"),
    api_path("failures/retry", failures.RetryFailuresView.as_view(), name="failures-retry"),
    api_path("failures/skip", failures.SkipFailuresView.as_view(), name="failures-skip"),
    api_path("openings", openings.OpeningsView.as_view(), name="openings"),
    api_path(
        "openings/<str:region>/<str:bucket>/<str:account>",
        openings.OpeningView.as_view(),
        name="opening",
    ),
    api_path("refusals", openings.RefusalsView.as_view(), name="refusals"),
    api_path("refusals/dismiss", openings.DismissRefusalsView.as_view(), name="refusals-dismiss"),
    *failover.urlpatterns,
    *grants.urlpatterns,
    *instances.urlpatterns,
    *mirrors.urlpatterns,
    *held_changes.urlpatterns,
    *held_deletes.urlpatterns,
    *router.urls,
]

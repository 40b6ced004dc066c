"""Paths on the cluster port, where other nodes call this one."""

from django.urls import path

from replication.log import peer_views as log
from replication.regions import peer_views as regions
from replication.regions.failover import peer_views as failover
from replication.regions.gate import permission
from replication.regions.insight import freshness
from replication.regions.serving import allowed_buckets, source
from replication.repair import peer_views as repair

urlpatterns = [
    path("events", log.events),
    path("frontier", repair.frontier),
    path("entries", repair.entries),
    path("entries/known", repair.entries_known),
    path("registers", repair.registers),
    path("blobs/wanted", log.blobs_wanted),
    path("blobs/held", repair.blobs_held),
    path("blob/<str:sha256>", log.blob),
    path("digest", repair.digest),
    path("written", repair.written),
    path("copies", regions.copies),
    path("permission", permission.answer),
    path("key", repair.key),
    path("claim", repair.claim),
    path("strategy", regions.strategy),
    path("space", regions.space),
    path("rules", regions.rules),
    path("links", regions.links),
    path("lag", freshness.for_region),
    path("lag/node", freshness.for_member),
    path("read/offer", allowed_buckets.from_region),
    path("read/offered", allowed_buckets.from_member),
    path("read/entry", source.entry),
    path("read/piece", source.piece),
    path("pair", regions.pair),
    path("pair/key", regions.next_key),
    path("pair/shares", regions.shares),
    path("failover", failover.region),
    path("failover/drill", failover.region, {"is_drill": True}),
    path("failover/node", failover.node),
    path("canary", regions.canary),
    path("trace", regions.trace),
    path("uploads", log.uploads_of_bucket),
    path("uploads/<str:upload_id>", log.upload),
]

"""Two regions of one node each in one database: the rows of one are in the tables at a time."""

import contextlib
from itertools import chain

from django.conf import settings
from django.db import connection

from cluster import conf, selectors
from cluster import transport as cluster_transport
from cluster.rpc.membership_endpoints import PING
from replication import models as rows
from replication.log import event_log
from replication.log.sending import lanes, link_breakers
from replication.log.writes import object_writes
from replication.regions.sending.region_routes import region_route
from rs3gw.common import cache, identity
from rs3gw.storage import clock_shards
from rs3gw.storage import selectors as stored
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import Bucket, ClockShard, InlineBody, ObjectVersion, VersionAttribute
from tests.helpers.answers import own_response

TABLES = (
    ClockShard,
    Bucket,
    ObjectVersion,
    VersionAttribute,
    InlineBody,
    rows.register.Register,
    rows.register.RegisterRevision,
    rows.AppliedActor,
    rows.ReplicationEventRecord,
    rows.ReplicationRegion,
    rows.BucketReplicationConfig,
    rows.Lane,
    rows.Delivery,
    rows.RulePause,
    rows.CopyJob,
    rows.AcceptedDifference,
    rows.ComparisonCursor,
    rows.DeleteHold,
    rows.HeldDelete,
    rows.PeerLink,
    rows.RegionPairing,
    rows.SiteReport,
    rows.BucketOpening,
    rows.Refusal,
    rows.RefusedBucket,
)
EAST, WEST = "us-east-1", "eu-west-1"


def _swap_rows(new):
    """Replace the rows of all `TABLES`, and return the old ones. The ORM is much slower."""
    old = {}
    with connection.cursor() as cursor:
        for table in (model._meta.db_table for model in TABLES):
            cursor.execute(f"SELECT * FROM {table}")
            old[table] = cursor.fetchall()
            if old[table]:
                cursor.execute(f"DELETE FROM {table}")
            if found := new.get(table):
                marks = ", ".join([f"({', '.join(['%s'] * len(found[0]))})"] * len(found))
                cursor.execute(f"INSERT INTO {table} VALUES {marks}", list(chain(*found)))
    return old


class Regions:
    """A region in the east, where a test begins, and one in the west."""

    def __init__(self, directory):
        self._directory = directory
        self._kept = {}
        self.is_down = False
        self.requests = []
        settings.RS3GW_REGION = ""
        for name in (WEST, EAST):
            self._enter(name)
            identity.ensure()
            clock_shards.init_clock()

    def _enter(self, name):
        if name != settings.RS3GW_REGION:
            self._kept[settings.RS3GW_REGION] = _swap_rows(self._kept.pop(name, {}))
        settings.RS3GW_REGION = name
        settings.RS3GW_DATA_DIR = self._directory / name
        settings.RS3GW_DATA_DIR.mkdir(exist_ok=True)
        cache.forget()
        identity.load.cache_clear()
        clock_shards.shard_count.cache_clear()
        conf.clear_cache()
        cache.invalidate()
        selectors.invalidate_cache()
        link_breakers.clear_cache()

    @contextlib.contextmanager
    def at(self, name):
        """Be in another region for a while."""
        before = settings.RS3GW_REGION
        self._enter(name)
        try:
            yield
        finally:
            self._enter(before)

    def client(self, region):
        """Return what talks to the other region."""
        return Client(self, region)


class Client:
    """Asks the views of the other region, as a signed request would."""

    name = address = "there:1"

    def __init__(self, regions, region):
        self._regions, self._region = regions, region

    def request(self, method, path, *, body=b"", content_type="application/json", **_):
        if self._regions.is_down:
            raise cluster_transport.PeerUnreachable("The region is down.")
        self._regions.requests.append(path)
        if path == PING.path:
            return cluster_transport.PeerResponse(200, {}, b"{}")
        scope = f"pair:{settings.RS3GW_REGION}"
        with self._regions.at(self._region):
            answer = own_response(
                method, path, body, sender="there", scope=scope, content_type=content_type
            )
        if answer.status_code >= 400:
            raise cluster_transport.PeerRefused(self.address, answer.status_code, answer.content)
        return cluster_transport.PeerResponse(answer.status_code, answer.headers, answer.content)


def put(bucket, key, text="x"):
    """Store a small object."""
    body = blobs.stage([text.encode()])
    return object_writes.put_object(bucket=bucket, key=key, body=body, headers=ObjectHeaders())


def texts(name):
    """Return what readers see in a bucket of the region that a test is in."""
    bucket = stored.find_bucket(name)
    if bucket is None:
        return {}
    found = ObjectVersion.objects.filter(bucket=bucket, is_latest=True, state="live")
    return {
        row.key: bytes(InlineBody.objects.get(sha256=row.sha256).data).decode() for row in found
    }


def deliver(name):
    """Send what the log holds for a region, as its lanes would; return the results."""
    lanes.ensure_lanes()
    route = region_route(name)
    found = []
    for lane in rows.Lane.objects.filter(destination=name):
        entries = event_log.read_after(lane.shard, lane.cursor, 500)
        parcels = [parcel for parcel in map(route.select, entries) if parcel is not None]
        found += route.connect().send(parcels)[1]
        rows.Lane.objects.filter(pk=lane.pk).update(cursor=event_log.last_position(lane.shard))
    return [result.code for result in found]

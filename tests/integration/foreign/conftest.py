"""This node, and an S3 server that one of its buckets is replicated to."""

import pytest
from botocore.exceptions import ClientError

from cluster import conf, selectors
from replication.log.sending import drain, lanes, large_transfers
from replication.log.sending.worker_wakeup import Doorbell
from replication.log.writes import bucket_writes, object_writes
from replication.models import Delivery, Lane
from replication.regions.connections.region_writes import S3Options, save_s3_region
from replication.regions.rules import rule_writes
from replication.regions.s3_endpoints import endpoint_client
from rs3gw.common import clock, identity
from rs3gw.storage import blobs, clock_shards
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.models import Bucket
from tests.crash.client import ACCESS_KEY, SECRET_KEY
from tests.integration.foreign.servers import client_of, start_server
from tests.integration.foreign.standins import PROVIDERS, StandIn

OPTIONS = {"access_key": ACCESS_KEY, "secret_key": SECRET_KEY}


class Far:
    """A region that is an S3 server, and how a test looks at both sides."""

    def __init__(self, server):
        self.server = server
        self.client = client_of(server.url)
        self.bucket = None

    def save(self, **options):
        """Save the region, by default as it works."""
        endpoints = options.pop("endpoints", [self.server.url])
        return save_s3_region(
            name="far", endpoints=endpoints, options=S3Options(**{**OPTIONS, **options})
        )

    def put(self, key, data=b"x", **headers):
        """Store an object here."""
        body = blobs.stage([data])
        return object_writes.put_object(
            bucket=self.bucket, key=key, body=body, headers=ObjectHeaders(**headers)
        )

    def send(self):
        """Send all that waits for the region, retries that are due included."""
        lanes.ensure_lanes()
        for lane in Lane.objects.filter(destination_kind="region"):
            lanes.wake_lanes("far", kind="region")
            drain.drain(lane.pk)
            large_transfers.carry_all(lane.pk, seconds_max=60)

    def retry(self):
        """Make everything that was set aside due now, and send it."""
        Delivery.objects.filter(state="retry").update(next_attempt_at=clock.utcnow())
        self.send()

    def head(self, key):
        """Return what the server says of an object, None when it is not there."""
        try:
            return self.client.head_object(Bucket=self.bucket.name, Key=key)
        except ClientError:
            return None

    def read(self, key):
        """Return an object's bytes there."""
        return self.client.get_object(Bucket=self.bucket.name, Key=key)["Body"].read()

    def shown(self, key):
        """Return what a stand-in has under a key."""
        return self.server.newest(self.bucket.name, key)

    def waiting(self):
        """Return what was set aside: its state and why."""
        return list(Delivery.objects.exclude(state="done").values_list("state", "reason"))


@pytest.fixture(scope="session")
def server():
    made = start_server()
    yield made
    made.close()


@pytest.fixture
def node(one_shard, db, settings, monkeypatch):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    # In threads of their own, errands would not see what a test has not committed.
    settings.RS3GW_S3_REGION_CONNECTIONS = 1
    monkeypatch.setattr(Doorbell, "ring", lambda *_, **__: None)
    identity.ensure()
    clock_shards.init_clock()
    conf.forget()
    selectors.forget()
    endpoint_client._client.cache_clear()


@pytest.fixture
def far(node, server, request):
    made = Far(server)
    region = made.save()
    # Each test has a bucket of its own there.
    name = f"b{abs(hash(request.node.nodeid)) % 10**12}"
    made.bucket = bucket_writes.create_bucket(name=name)
    rule_writes.save_rule(name="out", bucket=name, region=region)
    return made


@pytest.fixture
def connect(node):
    """Connect a bucket of this node to a stand-in of a provider."""
    servers = []

    def connect_to(name, **options):
        server = StandIn(PROVIDERS.get(name, name))
        servers.append(server)
        far = Far(server)
        # Operators enter the region that the endpoint is in; Ceph takes any for signatures.
        signing = server.provider.location or {"Ceph": "somewhere"}.get(name, "us-east-1")
        region = far.save(**{"signing_region": signing, **options})
        far.bucket = bucket_writes.create_bucket(name="photos")
        rule_writes.save_rule(name="out", bucket="photos", region=region)
        return far

    yield connect_to
    for server in servers:
        server.close()


@pytest.fixture
def versioned(far):
    bucket_writes.put_bucket_setting(bucket=far.bucket, name="versioning", value="Enabled")
    far.bucket = Bucket.objects.get(pk=far.bucket.pk)
    return far

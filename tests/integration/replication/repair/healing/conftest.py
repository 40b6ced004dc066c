"""A node among pretended members, for tests of where bodies lie."""

import os
import random
import shutil

import pytest
from django.conf import settings as django_settings
from django.db import connection

from cluster import transport
from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.log.writes import bucket_writes, object_writes
from rs3gw.bodies import member_room
from rs3gw.bodies.core.body_placement import Plan
from rs3gw.bodies.core.node_room import UNLIMITED
from rs3gw.common import identity, process_state
from rs3gw.storage import clock_shards
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs, body_upkeep
from tests.integration.replication.repair.healing.region import Region, create_row

LARGE_BYTES = 50_000
collect_ignore = [] if connection.vendor == "sqlite" else ["test_costs_follow_changes.py"]


@pytest.fixture
def region(db, settings, monkeypatch):
    """Put node-1, which is real, into a region whose other members are pretended."""
    settings.RS3GW_CLUSTER_ENABLED = True
    settings.RS3GW_CLUSTER_SEED_NODES = []
    settings.RS3GW_REPLICATION_FACTOR = 2
    settings.RS3GW_BLOB_GRACE_SECONDS = 0.0
    process_state.reset()
    identity.ensure()
    clock_shards.init_clock()
    create_row(identity.load().node_id, is_self=True)
    made = Region()
    for name in ("request", "send_stream", "open_stream"):
        method = getattr(made, name)

        def call(client, *args, _method=method, **kwargs):
            return _method(client, *args, **kwargs)

        monkeypatch.setattr(transport.PeerClient, name, call)
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    yield made
    shutil.rmtree(body_upkeep.quarantine_directory(), ignore_errors=True)


@pytest.fixture
def bucket(region):
    return bucket_writes.create_bucket(name="photos")


@pytest.fixture
def put(bucket):
    """Store an object here; the value is (sha256, bytes, entry)."""
    # The bytes decide which nodes hold a body, so they are the same in every run.
    rng = random.Random(0)

    def write(key, size_bytes=LARGE_BYTES):
        data = rng.randbytes(size_bytes)
        body = blobs.stage([data])
        entry = object_writes.put_object(bucket=bucket, key=key, body=body, headers=ObjectHeaders())
        path = blobs.file_path(entry.sha256)
        if path.exists():
            os.utime(path, (1, 1))
        assert (len(data) <= django_settings.RS3GW_INLINE_BODY_MAX_BYTES) != path.exists()
        return entry.sha256, data, entry

    return write


@pytest.fixture
def place(monkeypatch):
    """Give every body these nodes, by their numbers: the holders, then the stand-ins."""

    def set_order(*numbers):
        def holders(plan, _, factor):
            takers = {member.node_id for member in plan.members if member.weight}
            return [f"node-{n}" for n in numbers if f"node-{n}" in takers][: factor or None]

        monkeypatch.setattr(Plan, "holders", holders)

    return set_order


@pytest.fixture
def rooms(monkeypatch):
    """Hold the room of members by their names; the others have no limit."""
    known = {}
    monkeypatch.setattr(member_room, "room_of", lambda name: known.get(name, UNLIMITED))
    return known

"""A node with three disks, which are folders on one file system."""

import pytest

from replication.log.writes import bucket_writes
from rs3gw.common import identity
from rs3gw.storage import clock_shards
from rs3gw.storage.disks import disk_probes


@pytest.fixture
def node(transactional_db, settings):
    settings.RS3GW_BLOB_GRACE_SECONDS = 0.0
    identity.ensure()
    clock_shards.init_clock()
    bucket_writes.create_bucket(name="photos")
    yield
    identity.path().unlink(missing_ok=True)


@pytest.fixture
def mounts(node, settings, tmp_path):
    paths = [tmp_path / name for name in "abc"]
    settings.RS3GW_BODY_DIRS = list(map(str, paths))
    disk_probes.check_all()
    return paths

"""A lone node in this process with the bucket `photos`, and a webhook as the target `hook`."""

import pytest

from replication.log.sending.worker_wakeup import WorkerNotifier
from rs3gw.common import identity
from rs3gw.notifications import targets
from rs3gw.storage import clock_shards
from tests.helpers.webhooks import webhook
from tests.integration.s3.in_process import client_of_views


@pytest.fixture
def s3(db, settings, monkeypatch):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    identity.ensure()
    clock_shards.init_clock()
    client = client_of_views()
    client.create_bucket(Bucket="photos")
    return client


@pytest.fixture
def hook(s3):
    with webhook() as server:
        server.secret = targets.save("hook", {"endpoint": server.url}, author="")
        yield server

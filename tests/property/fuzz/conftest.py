"""A node whose requests are answered in this process, and that can reach nobody."""

import socket

import pytest

from cluster import selectors as cluster
from replication.log.sending.worker_wakeup import WorkerNotifier
from rs3gw.common import identity
from rs3gw.storage import clock_shards


@pytest.fixture
def node(db, monkeypatch):
    def unreachable(*_, **__):
        raise OSError("this run reaches nobody")

    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    monkeypatch.setattr(socket, "getaddrinfo", unreachable)
    monkeypatch.setattr(socket.socket, "connect", unreachable)
    identity.ensure()
    clock_shards.init_clock()
    cluster.invalidate_cache()
    yield identity.load()
    cluster.invalidate_cache()

"""Makes new worlds of two regions, which are quick to copy from a first one."""

import contextlib
import shutil
import socket
from concurrent.futures import ThreadPoolExecutor
from functools import cache

import pytest
from django.db import connection, transaction

from cluster import connections
from replication.log.sending import drain
from replication.log.sending.worker_wakeup import WorkerNotifier
from replication.regions.copying import compare_and_copy
from replication.regions.importing import source_bucket
from rs3gw.celery import app
from rs3gw.common import database
from rs3gw.common.cache import Expiring
from rs3gw.storage import commit
from tests.property.regions.sites import OTHER, Network, Site, run_at_once
from tests.property.regions.world import World


def _commit_at_once(change, *, then=None):
    with transaction.atomic():
        result = change()
    if then is not None:
        then()
    return result


@pytest.fixture
def _one_thread(monkeypatch):
    """Let everything happen in the thread of the test, without waiting."""
    monkeypatch.setattr(ThreadPoolExecutor, "submit", run_at_once)
    monkeypatch.setattr(commit, "run", _commit_at_once)
    monkeypatch.setattr(commit, "run_in_background", _commit_at_once)
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    monkeypatch.setattr(drain, "WATCH_SECONDS", 0)
    monkeypatch.setattr(compare_and_copy, "RECHECK_DELAY_SECONDS", 0)
    # It watches the file of the test database, which no site uses.
    monkeypatch.setattr(database, "commit_marker", lambda: None)
    get = Expiring.get
    monkeypatch.setattr(Expiring, "get", lambda value: value.forget() or get(value))
    app.conf.task_always_eager = app.conf.task_eager_propagates = True
    yield
    app.conf.task_always_eager = app.conf.task_eager_propagates = False


@pytest.fixture(scope="module")
def first_sites(tmp_path_factory):
    """A function that returns both regions with their accounts; they are set up once."""
    directory = tmp_path_factory.mktemp("sites")
    return cache(
        lambda: [Site(name, directory / name, connection.connection).set_up() for name in OTHER]
    )


@pytest.fixture
def new_world(transactional_db, _one_thread, first_sites, settings, monkeypatch, tmp_path):
    """A context manager that yields a `World` without buckets."""
    network = Network()
    monkeypatch.setattr(connections, "connect", network.connect)
    monkeypatch.setattr(source_bucket, "connect", network.connect_to_provider)
    settings.RS3GW_COMPARE_INTERVAL_SECONDS = 0
    settings.RS3GW_COMPARE_MARGIN_SECONDS = -60
    settings.RS3GW_DATA_DIR = tmp_path
    connection.ensure_connection()
    first = first_sites()

    @contextlib.contextmanager
    def make():
        directory = tmp_path / "world"
        network.sites = {site.region: site.cloned(directory / site.region) for site in first}
        network.is_cut = False
        try:
            yield World(network, directory)
        finally:
            shutil.rmtree(directory)

    # A restore checks that nothing listens at the node's address.
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        settings.RS3GW_BIND_ADDR = f"127.0.0.1:{unused.getsockname()[1]}"
        yield make

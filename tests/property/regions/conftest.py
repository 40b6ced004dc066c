"""Makes new worlds of two regions, which are quick to copy from a first one."""

import contextlib
import shutil
import socket
from functools import cache

import pytest
from django.db import connection

from cluster import connections
from replication.regions.importing import source_bucket
from tests.fixtures.one_thread import *  # noqa: F403
from tests.property.regions.sites import OTHER, Network, Site
from tests.property.regions.world import World


@pytest.fixture(scope="module")
def first_sites(tmp_path_factory):
    """A function that returns both regions with their accounts; they are set up once."""
    directory = tmp_path_factory.mktemp("sites")
    return cache(
        lambda: [Site(name, directory / name, connection.connection).set_up() for name in OTHER]
    )


@pytest.fixture
def new_world(transactional_db, one_thread, first_sites, settings, monkeypatch, tmp_path):
    """A context manager that yields a `World` without buckets."""
    network = Network()
    monkeypatch.setattr(connections, "connect", network.connect)
    # Threads of transfers close their database connections, and here all are one thread.
    settings.RS3GW_S3_REGION_CONNECTIONS = 1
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

"""Up to three regions in this process."""

from functools import cache

import pytest
from django.conf import settings as current
from django.db import connection

from cluster import certificates, cluster_port, connections
from tests.helpers.fixtures.one_thread import *  # noqa: F403
from tests.integration.replication.regions.mirrors.mirrored_regions import EU, US, Region, pair
from tests.simulation.regions.sites import Network


def pytest_ignore_collect(config):
    """Leave these tests out on PostgreSQL: each region is a copy of an SQLite database."""
    return config.getoption("--database") == "postgres" or None


@pytest.fixture(scope="module")
def first_region(tmp_path_factory):
    directory = tmp_path_factory.mktemp("regions")
    return cache(lambda name: Region(name, directory / name, connection.connection).set_up())


@pytest.fixture
def network(transactional_db, one_thread, settings, monkeypatch, tmp_path):
    links = Network()
    monkeypatch.setattr(connections, "connect", links.connect)
    monkeypatch.setattr(certificates, "address_for_regions", lambda _: f"{current.RS3GW_REGION}:9")
    monkeypatch.setattr(cluster_port, "why_unreachable", lambda: "")
    settings.RS3GW_COMPARE_INTERVAL_SECONDS = 0
    settings.RS3GW_DATA_DIR = tmp_path
    connection.ensure_connection()
    return links


@pytest.fixture
def new_region(network, first_region, tmp_path):
    """A function that returns a region which is not paired."""

    def make(name):
        network.sites[name] = first_region(name).cloned(tmp_path / name)
        return network.sites[name]

    return make


@pytest.fixture
def regions(new_region):
    """Two paired regions."""
    us, eu = new_region(US), new_region(EU)
    pair(us, eu)
    return us, eu

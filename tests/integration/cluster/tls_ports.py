"""Cluster ports of this node, with certificates of a new authority."""

from datetime import timedelta

import pytest

from cluster import certificate_authority, certificates, connections
from cluster.core import certificate_names
from rs3gw.common import clock
from rs3gw.server.app import cluster_port_app
from rs3gw.server.web_process import NodeEncryption
from tests.integration.server.raw import Servers

PING = "/_cluster/ping"
HOSTS = ["127.0.0.1"]


class Region:
    """An authority, and the certificates of its nodes in a directory."""

    def __init__(self, directory):
        self.directory = directory
        self.authority = certificate_authority.create(clock.utcnow())

    def issue(self, node_id, *, days=30, region="us-east-1", age_days=0):
        """Write a node's files and return their folder."""
        now = clock.utcnow() - timedelta(days=age_days)
        uri = certificate_names.node_uri(region, node_id)
        folder = self.directory / node_id
        self.authority.issue([uri], HOSTS, days=days, now=now).write(folder)
        return folder


@pytest.fixture
def region(tmp_path):
    return Region(tmp_path)


@pytest.fixture
def use(settings, region):
    """Return a function that gives this node, node-1, a certificate and a mode."""

    def give(mode, folder=None):
        settings.RS3GW_CLUSTER_TLS_DIR = str(folder or region.issue("node-1"))
        settings.RS3GW_CLUSTER_TLS = mode

    return give


@pytest.fixture
def listen():
    """Return a function that opens a cluster port of this node as its settings are now."""
    servers = Servers()

    def start(certificate=None):
        is_off = certificates.tls_mode() is certificates.TlsMode.OFF
        encryption = certificate or (None if is_off else NodeEncryption())
        return servers.start(cluster_port_app(), certificate=encryption).port

    yield start
    connections.pool.clear()
    servers.stop()

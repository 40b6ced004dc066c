"""A disk hangs or fails after a download has begun. The server has a single thread."""

import errno
import os
import select
import ssl
from types import SimpleNamespace

import pytest
from django.db import connections

from cluster.transport import PeerClient
from rs3gw.bodies import body_reads
from rs3gw.s3.accounts import access_keys
from rs3gw.server.app import s3_port_app
from rs3gw.server.devcluster import dev_authority
from rs3gw.server.tls import Certificate
from rs3gw.storage.disks import disk_probes
from tests.integration.s3.node_process import ACCESS_KEY, SECRET_KEY
from tests.integration.s3.signing import Signed
from tests.integration.server.raw import Client, Servers
from tests.integration.storage.disks import disk_helpers
from tests.integration.storage.disks.faulty_reads import FaultyReads

pytestmark = pytest.mark.django_db(transaction=True)
MIB = 2**20
DATA = os.urandom(MIB + 1) * 10


@pytest.fixture
def reads(bucket, settings, tmp_path, monkeypatch):
    """The object `large` is on a disk whose reads go wrong after 9 MiB."""
    settings.RS3GW_BODY_DIRS = [str(tmp_path / "disk")]
    disk_probes.check_all()
    disk_helpers.put("large", DATA)
    disk_helpers.put("small", b"small")
    made = FaultyReads(monkeypatch)
    made.folder, made.after_bytes = tmp_path / "disk", 9 * MIB
    yield made
    made.release()


@pytest.fixture
def peer(region, reads):
    [made] = region.add("node-2")
    made.take((disk_helpers.entry("large").sha256, DATA))
    return made


@pytest.fixture
def connect(reads, tmp_path):
    """A function that starts a server, and returns a function that connects to it."""
    access_keys.create_access_key(access_key_id=ACCESS_KEY, secret_key=SECRET_KEY)
    servers = Servers()

    def start(*, has_tls=False, **options):
        trust = None
        if has_tls:
            files = dev_authority.make(tmp_path / "tls")
            options["certificate"] = Certificate(str(files.cert), str(files.key))
            trust = ssl.create_default_context(cafile=files.ca)
        app = s3_port_app()
        port = servers.start(app, threads=1, on_thread_end=connections.close_all, **options).port
        return lambda: Client(port, tls=trust)

    yield start
    servers.stop()


@pytest.fixture
def short_timeout(reads, settings, monkeypatch):
    """Shorten the timeout only once the file is open, so that a slow machine cannot reach it."""
    # A call gets more time for its size.
    monkeypatch.setattr("rs3gw.storage.disks.body_folders.BYTES_PER_SECOND_MIN", 2**40)
    local_file = body_reads.local_file

    def open_and_shorten(*arguments):
        file = local_file(*arguments)
        if file is not None:
            settings.RS3GW_DISK_TIMEOUT_SECONDS = 1.0
        return file

    monkeypatch.setattr(body_reads, "local_file", open_and_shorten)


def get(key, **headers):
    return Signed(f"/photos/{key}", "GET", headers).sign().head()


@pytest.mark.parametrize("has_tls", [False, True])
def test_download_goes_on_from_another_node_if_disk_hangs(peer, connect, short_timeout, has_tls):
    with connect(has_tls=has_tls)() as client:
        assert client.ask(get("large", range="bytes=5-")).body == DATA[5:]
        assert peer.asked and client.ask(get("small")).body == b"small"


def test_download_goes_on_from_another_node_after_read_error(peer, connect, reads):
    reads.error = OSError(errno.EIO, os.strerror(errno.EIO))
    with connect()() as client:
        assert client.ask(get("large")).body == DATA


def test_download_resumes_at_the_member_that_ended_its_response(peer, connect, reads, monkeypatch):
    reads.error = OSError(errno.EIO, os.strerror(errno.EIO))
    open_stream = PeerClient.open_stream

    def ends_early(client, path, *, length, **options):
        return open_stream(client, path, length=min(length, MIB // 4), **options)

    monkeypatch.setattr(PeerClient, "open_stream", ends_early)
    with connect()() as client:
        assert client.ask(get("large")).body == DATA


@pytest.mark.parametrize("only_to_sockets", [False, True])
def test_download_without_other_copy_ends_and_frees_its_thread(
    connect, reads, short_timeout, only_to_sockets
):
    reads.only_to_sockets, new_client = only_to_sockets, connect()
    with new_client() as client:
        assert client.ask(get("large"), method=b"HEAD").status == 200
        received = client.rest()
    assert len(received) < len(DATA) and DATA.startswith(received)
    with new_client() as client:
        assert client.ask(get("small")).body == b"small"


def test_ranges_from_healthy_disk_share_one_connection(connect, reads):
    reads.folder = None
    with connect()() as client:
        for first, last in ((0, len(DATA) - 1), (7, 7), (3, 100_000), (MIB, 9 * MIB + 5)):
            answer = client.ask(get("large", range=f"bytes={first}-{last}"))
            assert answer.body == DATA[first : last + 1]


def test_client_that_reads_too_slowly_to_make_its_socket_ready_is_served(
    connect, reads, monkeypatch
):
    class NeverReady:
        def register(self, descriptor, _):
            self.writable = select.poll()
            self.writable.register(descriptor, select.POLLOUT)

        def poll(self, milliseconds):
            self.writable.poll(milliseconds)
            return []

    polling = SimpleNamespace(poll=NeverReady, POLLOUT=select.POLLOUT)
    monkeypatch.setattr("rs3gw.server.transfers.select", polling)
    reads.folder = None
    with connect()() as client:
        assert client.ask(get("large")).body == DATA


def test_client_that_stops_reading_frees_its_thread(connect, reads):
    reads.folder, new_client = None, connect(progress_timeout_seconds=0.3)
    with new_client() as stalled, new_client() as client:
        assert stalled.ask(get("large"), method=b"HEAD").status == 200
        assert client.ask(get("small")).body == b"small"

"""The client for other S3 servers, as the body store and S3 regions use it, against stand-ins."""

import hashlib
import ipaddress
import secrets
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from cluster.errors import PeerUnreachable
from replication.log.errors import DestinationRefused
from replication.regions.s3_endpoints.endpoint_client import EndpointConfig, open_client
from replication.regions.s3_endpoints.errors import translate_errors
from rs3gw.common import allowed_addresses
from rs3gw.common.allowed_addresses import LINK_LOCAL_EXCEPT_METADATA, refusal_reason
from rs3gw.common.environment.body_endpoint import BodyEndpoint
from rs3gw.common.outgoing_proxy import proxies_for
from rs3gw.common.s3_client.multipart_upload import upload_in_parts
from rs3gw.storage.disks.s3_body_client import S3Endpoint
from rs3gw.storage.errors import BodyStoreDown, BodyStoreRefused

KEYS = {"access_key": "RSKEY", "secret_key": "0" * 30}
LOCATION = {"Bucket": "bodies", "Key": "large"}
BEGUN = b"<InitiateMultipartUploadResult><UploadId>7</UploadId></InitiateMultipartUploadResult>"

pytestmark = pytest.mark.django_db


class Handler(BaseHTTPRequestHandler):
    """Responds with what the server's `respond` returns: status, headers and chunks."""

    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append(self)
        status, headers, chunks = self.server.respond(self)
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        with suppress(ConnectionError):
            for chunk in chunks if self.command != "HEAD" else ():
                self.wfile.write(chunk)

    do_CONNECT = do_HEAD = do_PUT = do_POST = do_DELETE = do_GET  # noqa: N815

    def log_message(self, *_):
        pass


@pytest.fixture
def server(settings):
    settings.RS3GW_LOCAL_TARGETS = []
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as made:
        made.url, made.requests = f"http://127.0.0.1:{made.server_port}", []
        made.respond = lambda _: (200, {}, [b"node-1"])
        thread = threading.Thread(target=made.serve_forever, args=(0.01,))
        thread.start()
        yield made
        made.shutdown()
        thread.join()


def body_store(url):
    return S3Endpoint(BodyEndpoint(bucket="bodies", url=url, **KEYS), "node-1")


def region_client(url):
    # Clients are cached by their settings, and keep the proxy that they were made with.
    keys = KEYS | {"access_key": secrets.token_hex(8)}
    return open_client(
        EndpointConfig(endpoint=url, signing_region="us-east-1", addressing="path", **keys)
    )


def error_body(code):
    return [f"<Error><Code>{code}</Code></Error>".encode()]


def test_loopback_is_allowed_for_the_body_store_but_not_for_regions(server):
    assert body_store(server.url).owner() == "node-1"
    with pytest.raises(DestinationRefused, match="this machine itself"):
        region_client(server.url)


def test_body_store_sends_nothing_to_a_metadata_service(server, settings, monkeypatch):
    stand_in = {ipaddress.ip_address("127.0.0.1")}
    monkeypatch.setattr(allowed_addresses, "METADATA_SERVICES", stand_in)

    with pytest.raises(BodyStoreRefused) as refused:
        body_store(server.url).owner()

    assert "RS3GW_LOCAL_TARGETS can allow it" in refused.value.reason
    assert server.requests == []
    settings.RS3GW_LOCAL_TARGETS = ["link-local"]
    assert body_store(server.url).owner() == "node-1"


def test_private_and_link_local_hosts_are_not_metadata_services():
    for address in ("10.0.0.5", "192.168.1.2", "fd12::5", "169.254.1.2", "fe80::1%eth0"):
        assert refusal_reason(address, [LINK_LOCAL_EXCEPT_METADATA]) == ""
    for address in allowed_addresses.METADATA_SERVICES:
        assert refusal_reason(str(address), [LINK_LOCAL_EXCEPT_METADATA])


@pytest.mark.parametrize("status", [200, 403])
def test_endless_response_is_cut_off(server, settings, status):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    server.respond = lambda _: (status, {}, iter(lambda: b" " * 65536, None))

    with pytest.raises(BodyStoreDown) as failed:
        list(body_store(server.url).names())
    assert "answers with more than" in failed.value.reason
    with pytest.raises(DestinationRefused, match="more than"), translate_errors(server.url):
        region_client(server.url).list_objects_v2(Bucket="bodies")


def test_body_store_does_not_follow_redirects(server):
    server.respond = lambda _: (307, {"Location": f"{server.url}/elsewhere"}, [])

    with pytest.raises(BodyStoreRefused):
        body_store(server.url).owner()

    assert [request.command for request in server.requests] == ["GET", "HEAD"]


def test_body_store_signs_again_for_region_named_by_server(server):
    def respond(request):
        if "/eu-west-1/" in request.headers["Authorization"]:
            return 200, {}, [b"node-1"]
        return 301, {"x-amz-bucket-region": "eu-west-1"}, error_body("PermanentRedirect")

    server.respond = respond

    assert body_store(server.url).owner() == "node-1"


def test_body_store_uses_the_proxy_of_the_environment(server, monkeypatch):
    monkeypatch.setenv("http_proxy", server.url)
    monkeypatch.setenv("no_proxy", "other.test")

    assert body_store("http://127.0.0.1:9").owner() == "node-1"
    assert server.requests[0].path == "http://127.0.0.1:9/bodies/node-1/owner"


@pytest.fixture
def proxy(server, settings, monkeypatch):
    """The server is the proxy too: a request that it gets as such names a whole URL."""
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    for name in ("http_proxy", "https_proxy"):
        monkeypatch.setenv(name, server.url.replace("//", "//me:hidden@"))
    monkeypatch.setenv("no_proxy", "other.test, 10.0.0.0/8")
    server.respond = lambda _: (200, {}, [])
    return server


def test_region_uses_the_proxy(proxy):
    region_client(proxy.url).head_bucket(Bucket="bodies")
    assert [request.path for request in proxy.requests] == [f"{proxy.url}/bodies"]


def test_proxy_is_not_used_for_listed_hosts_or_unprovable_names(proxy):
    assert proxies_for("https://s3.example.test")
    for url in ("https://s3.other.test", "https://10.1.2.3:9000", "http://s3.example.test"):
        assert not proxies_for(url)


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_proxy_is_not_asked_for_a_forbidden_address(proxy, settings, scheme):
    settings.RS3GW_LOCAL_TARGETS = []
    with pytest.raises(DestinationRefused, match="this machine itself"):
        region_client(proxy.url.replace("http", scheme)).head_bucket(Bucket="bodies")
    assert proxy.requests == []


@pytest.mark.parametrize("status", [500, 503, None])
def test_endpoint_that_the_proxy_cannot_reach_is_reached_directly(proxy, monkeypatch, status):
    if is_down := status is None:
        monkeypatch.setenv("http_proxy", "http://127.0.0.1:9")
    proxy.respond = lambda request: (200 if request.path.startswith("/") else status, {}, [])
    client = region_client(proxy.url)
    for _ in range(2):
        client.put_object(**LOCATION, Body=b"data")
    assert [request.path for request in proxy.requests][not is_down :] == ["/bodies/large"] * 2


def test_refused_tunnel_names_the_proxy_but_not_its_password(proxy):
    proxy.respond = lambda _: (407, {}, [])
    with pytest.raises(PeerUnreachable, match=r"HTTPS_PROXY.*407") as failed:
        region_client("https://127.0.0.1:9").head_bucket(Bucket="bodies")
    assert "hidden" not in failed.value.message


@pytest.fixture
def uploader(server, settings):
    """A client of a server that takes parts, and has lost the upload when it is completed."""
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]

    def respond(request):
        if request.command == "POST" and "uploadId" in request.path:
            return 404, {}, error_body("NoSuchUpload")
        return 200, {"ETag": '"tag"'}, [BEGUN] if request.command == "POST" else []

    server.respond = respond
    return region_client(server.url)


def test_multipart_upload_with_lost_completion_response_returns_empty_result(uploader):
    assert upload_in_parts(uploader, LOCATION, [b"a"]) == ({}, [hashlib.md5(b"a").hexdigest()])


def test_unreadable_part_aborts_the_upload(server, uploader):
    def parts():
        yield b"a"
        raise OSError("the disk fails")

    with pytest.raises(OSError, match="the disk fails"):
        upload_in_parts(uploader, LOCATION, parts())

    assert [request.command for request in server.requests] == ["POST", "PUT", "DELETE"]

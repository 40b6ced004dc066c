"""The S3 port and the cluster port reject each other's callers."""

import http.client
import itertools

import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from django.test import RequestFactory
from django.urls import get_resolver

from rs3gw.s3.accounts import access_keys
from rs3gw.server.app import cluster_port_app, s3_port_app
from rs3gw.storage.clock_shards import init_clock
from tests.integration.cluster.peer_caller import PeerCaller
from tests.integration.server.raw import Servers

PING = "/_cluster/ping"


@pytest.fixture
def ask():
    """Return a function that sends a GET to one of the two ports of this node."""
    init_clock()
    servers = Servers()
    ports = {
        "s3": servers.start(s3_port_app()).port,
        "cluster": servers.start(cluster_port_app()).port,
    }

    def send(port, path, headers):
        connection = http.client.HTTPConnection("127.0.0.1", ports[port], timeout=10)
        connection.request("GET", path, headers=headers)
        answer = connection.getresponse()
        body = answer.read().decode()
        connection.close()
        return answer.status, body

    yield send
    servers.stop()


def aws_headers(path):
    """Return what an S3 client with a good key sends."""
    key, secret = access_keys.create_access_key(name="a")
    request = AWSRequest("GET", f"http://127.0.0.1{path}")
    S3SigV4Auth(Credentials(key.access_key_id, secret), "s3", "us-east-1").add_auth(request)
    return {"Host": "127.0.0.1", **request.headers}


def test_s3_and_cluster_ports_reject_each_others_signatures(ask, settings):
    node = PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET)

    assert ask("cluster", PING, node.headers("GET", PING))[0] == 200
    status, body = ask("s3", PING, node.headers("GET", PING))
    assert (status, "<Code>NoSuchBucket</Code>" in body) == (404, True), "a path like any other"
    assert ask("s3", "/", aws_headers("/"))[0] == 200
    assert ask("cluster", PING, aws_headers(PING))[0] == 401
    assert ask("cluster", "/a-bucket/a-key", {})[0] == 404
    assert ask("cluster", "/admin/login/", {})[0] == 404


def views_of(patterns):
    for pattern in patterns:
        if hasattr(pattern, "url_patterns"):
            yield from views_of(pattern.url_patterns)
        else:
            yield pattern


def test_every_cluster_path_refuses_unsigned_requests():
    patterns = list(views_of(get_resolver("rs3gw.peer_urls").url_patterns))
    assert len(patterns) > 20
    for pattern, method in itertools.product(patterns, ("GET", "POST", "PUT", "DELETE")):
        request = RequestFactory().generic(method, f"/_cluster/{pattern.pattern}", b"{}")
        values = dict.fromkeys(pattern.pattern.converters, "a")
        assert pattern.callback(request, **values).status_code == 401, pattern

"""The proxies of `docker/proxies` before two nodes: they lose, refuse and change nothing."""

import base64
import io
import json
import os
import re
import signal
import socket
import threading
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from urllib.parse import urlsplit

import boto3
import pytest
import requests
from botocore.config import Config
from botocore.exceptions import ClientError

from tests.helpers.nodes.awkward_requests import STORIES, Visitor
from tests.helpers.nodes.cluster import WITH_BALANCER, wait_until
from tests.helpers.nodes.objects import body_of, list_all, put_many
from tests.helpers.nodes.proxies import DOMAIN, Proxy
from tests.helpers.nodes.proxy_requests import NAMES, connect, send
from tests.helpers.server_process import is_running
from tests.integration.s3.signing import Chunks, Signed

MIB = 2**20
BUCKET = "proxied"
SETTINGS = {
    "RS3GW_PUBLIC_URL": f"https://{DOMAIN}",
    "RS3GW_S3_DOMAIN": DOMAIN,
    "RS3GW_TRUSTED_PROXIES": "127.0.0.1",
}


@pytest.fixture(scope="module")
def region(clusters):
    return clusters.get(topology="us-east-1:2", mode="async", settings=SETTINGS | WITH_BALANCER)


@pytest.fixture(scope="module")
def proxies(region):
    """All four by name."""
    running = {}
    try:
        for name in NAMES:
            running[name] = Proxy(name, region.nodes).__enter__()
        yield running
    finally:
        for proxy in running.values():
            proxy.__exit__()


@pytest.fixture(scope="module", params=NAMES)
def proxy(request, proxies):
    return proxies[request.param]


@pytest.fixture(scope="module")
def bucket(region):
    """A bucket that is on both nodes, with a listing of 100 KiB."""
    first, second = map(region.s3, region.nodes)
    first.create_bucket(Bucket=BUCKET)
    put_many(first, BUCKET, {f"long/{number:0900}": b"" for number in range(100)})
    wait_until(lambda: len(list_all(second, BUCKET)) == 100, 30, "both nodes have all")
    return BUCKET


def s3_of(region, proxy, style="path"):
    """Return a client of the nodes behind a proxy; it does not try twice."""
    return boto3.client(
        "s3",
        endpoint_url=proxy.url,
        aws_access_key_id=region.report["access_key"],
        aws_secret_access_key=region.report["secret_key"],
        region_name="us-east-1",
        verify=proxy.ca,
        config=Config(
            retries={"total_max_attempts": 1},
            s3={"addressing_style": style},
            signature_version="s3v4",
        ),
    )


@pytest.fixture
def s3(region, proxy):
    return s3_of(region, proxy)


def sign(region, proxy, method, path, **options):
    """Return a request that is signed by hand, for what no SDK sends."""
    keys = {"access_key": region.report["access_key"], "secret": region.report["secret_key"]}
    headers = {"host": f"{DOMAIN}:{proxy.https}", **options.pop("headers", {})}
    return Signed(path, method, headers, **keys, **options).sign()


@pytest.mark.parametrize("story", STORIES, ids=lambda story: story.__name__)
def test_proxy_answers_as_a_node_does(region, proxy, story):
    def answers(through):
        with Visitor(region, through) as visitor:
            story(visitor)
        return visitor.answers

    assert answers(proxy) == answers(None)


@pytest.mark.parametrize("size_bytes", [10, 100_000, 8 * MIB])
def test_upload_works_after_a_refused_one(s3, bucket, proxy, size_bytes):
    key = f"refused/{proxy.name}"
    body = bytes(size_bytes)
    s3.put_object(Bucket=bucket, Key=key, Body=b"first")
    refusals = {
        "NoSuchBucket": {"Bucket": "no-such-bucket"},
        "PreconditionFailed": {"Bucket": bucket, "IfNoneMatch": "*"},
    }
    for code, named in refusals.items():
        with pytest.raises(ClientError, match=code):
            s3.put_object(**named, Key=key, Body=body)
        s3.put_object(Bucket=bucket, Key=key, Body=code.encode())
        assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == code.encode()


def test_long_listings_pass_through(s3, bucket):
    assert len(list_all(s3, bucket, "long/")) == 100


def test_presigned_virtual_hosted_urls_work(region, s3, bucket, proxy):
    named = {"Bucket": bucket, "Key": f"a b/c+{proxy.name}"}
    put = s3_of(region, proxy, style="virtual").generate_presigned_url("put_object", Params=named)
    assert put.startswith(f"https://{bucket}.{DOMAIN}:")
    assert requests.put(put, b"by a link", verify=proxy.ca, timeout=90).status_code == 200
    get = s3.generate_presigned_url("get_object", Params=named)
    assert requests.get(get, verify=proxy.ca, timeout=90).text == "by a link"


@pytest.mark.parametrize("framing", ["content-length", "transfer-encoding"])
def test_signed_chunks_and_trailers_pass_through(region, s3, bucket, proxy, framing):
    payload = body_of("pieces", 2 * MIB)
    headers = {
        "content-encoding": "aws-chunked",
        "x-amz-decoded-content-length": str(len(payload)),
        "x-amz-trailer": "x-amz-checksum-crc32",
    }
    kind = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
    path = f"/{bucket}/pieces/{proxy.name}"
    request = sign(region, proxy, "PUT", path, payload=kind, headers=headers)
    checksum = base64.b64encode(zlib.crc32(payload).to_bytes(4)).decode()
    body = Chunks(request).body(payload, 64 * 1024, [("x-amz-checksum-crc32", checksum)])
    if framing == "transfer-encoding":
        request.headers[framing] = "chunked"
        body = [body[:MIB], body[MIB:]]
    # Some clients write a slash of the key so.
    path = f"/{bucket}/pieces%2F{proxy.name}"
    assert send(proxy, "PUT", path, body, request.headers) == (200, b"")
    assert s3.get_object(Bucket=bucket, Key=f"pieces/{proxy.name}")["Body"].read() == payload


def test_large_bodies_pass_in_both_directions(s3, bucket, proxy):
    body = body_of(proxy.name, MIB) * 20
    named = {"Bucket": bucket, "Key": f"large-{proxy.name}"}
    s3.upload_fileobj(io.BytesIO(body), **named)
    assert s3.head_object(**named)["ContentLength"] == len(body)
    assert s3.get_object(**named)["Body"].read() == body
    part = s3.get_object(**named, Range=f"bytes={9 * MIB}-{11 * MIB}")["Body"].read()
    assert part == body[9 * MIB : 11 * MIB + 1]


def test_proxy_does_not_buffer_uploads(region, proxy):
    """A proxy that buffers the whole body could not return the refusal yet."""
    request = sign(region, proxy, "PUT", "/no-such-bucket/key")
    connection = connect(proxy)
    try:
        connection.putrequest("PUT", request.path, skip_host=True, skip_accept_encoding=True)
        for name, text in (request.headers | {"content-length": str(200 * MIB)}).items():
            connection.putheader(name, text)
        connection.endheaders(bytes(MIB))
        connection.sock.settimeout(0.2)
        answer = b""
        for _ in range(100):
            try:
                answer += connection.sock.recv(MIB)
            except TimeoutError:
                connection.sock.sendall(bytes(1000))
            if b"</Error>" in answer:
                break
        assert answer.startswith(b"HTTP/1.1 404 ")
        assert b"NoSuchBucket" in answer
    finally:
        connection.close()


def test_admin_login_works_through_proxy(region, proxy):
    browser = requests.Session()
    sent = browser.get(f"{proxy.plain_url}/admin/", allow_redirects=False, timeout=90)
    assert sent.status_code in (301, 302, 307, 308)
    assert sent.headers["location"].startswith(f"https://{DOMAIN}")

    page = browser.get(f"{proxy.url}/admin/", verify=proxy.ca, timeout=90)
    token = re.search(r'name="csrfmiddlewaretoken" value="([^"]+)"', page.text)[1]
    answer = browser.post(
        page.url,
        {
            "username": region.report["admin_user"],
            "password": region.report["admin_password"],
            "csrfmiddlewaretoken": token,
            "next": "/admin/",
        },
        headers={"Origin": proxy.url, "Referer": page.url},
        verify=proxy.ca,
        timeout=90,
    )
    assert (answer.status_code, answer.url) == (200, f"{proxy.url}/admin/")
    assert 'name="password"' not in answer.text
    assert browser.cookies
    assert all(cookie.secure for cookie in browser.cookies)
    # The proxy sends these to both nodes.
    for _ in range(6):
        again = browser.get(answer.url, verify=proxy.ca, allow_redirects=False, timeout=90)
        assert again.status_code == 200


def test_policies_see_real_client_address(region, s3, bucket, proxy):
    key = f"address-{proxy.name}"
    s3.put_object(Bucket=bucket, Key=key, Body=b"near")
    statement = {
        "Effect": "Allow",
        "Principal": "*",
        "Action": "s3:GetObject",
        "Resource": f"arn:aws:s3:::{bucket}/{key}",
        "Condition": {
            "IpAddress": {"aws:SourceIp": "127.0.0.9"},
            "Bool": {"aws:SecureTransport": "true"},
        },
    }
    s3.put_bucket_policy(
        Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    )
    path = f"/{bucket}/{key}"
    wait_until(lambda: send(proxy, "GET", path, address="127.0.0.9") == (200, b"near"), 10, "it")
    forged = {"X-Forwarded-For": "127.0.0.9", "Forwarded": "for=127.0.0.9"}
    assert send(proxy, "GET", path, headers=forged, address="127.0.0.8")[0] == 403


def is_listening(node):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", urlsplit(node["s3_url"]).port)) == 0


def begin_upload(region, proxy, path):
    """Return a connection with the first half of an upload of 2 MiB."""
    request = sign(region, proxy, "PUT", path, headers={"content-length": str(2 * MIB)})
    connection = connect(proxy)
    connection.request("PUT", path, bytes(MIB), request.headers)
    return connection


def end_upload(connection):
    """Send the second half; return the status, and the node that has answered."""
    with closing(connection):
        connection.send(bytes(MIB))
        answer = connection.getresponse()
        return answer.status, answer.getheader("x-amz-id-2")


def test_no_request_fails_while_a_node_stops(region, proxies, bucket):
    """Clients at several addresses, so that each proxy sends some to either node."""
    is_over = threading.Event()
    path = f"/{bucket}/stop"
    answers = {(name, f"127.0.0.{number}"): [] for name in NAMES for number in (2, 3, 4)}

    def use(name, address):
        while not is_over.is_set():
            for method, body in (("PUT", b"x" * 20_000), ("GET", None)):
                request = sign(region, proxies[name], method, path)
                answer = send(proxies[name], method, path, body, request.headers, address)
                answers[name, address].append(answer if answer[0] != 200 else "good")

    def wait_for_all(what):
        counts = {user: len(found) + 4 for user, found in answers.items()}
        wait_until(lambda: all(len(answers[user]) > counts[user] for user in counts), 30, what)

    uploads = {
        name: [begin_upload(region, proxies[name], f"{path}-{name}") for _ in range(4)]
        for name in NAMES
    }
    with ThreadPoolExecutor(len(answers)) as pool:
        users = [pool.submit(use, *user) for user in answers]
        try:
            wait_for_all("all get answers")
            pid = region.status()["nodes"][1]["pids"]["web"]
            os.kill(pid, signal.SIGTERM)
            wait_until(lambda: not is_listening(region.nodes[1]), 30, "the node takes no more")
            ended = {name: set(map(end_upload, begun)) for name, begun in uploads.items()}
            wait_until(lambda: not is_running(pid), 30, "the node has stopped")
            wait_for_all("all get answers of the other node")
        finally:
            is_over.set()
    for user in users:
        user.result()
    assert ended == {name: {(200, node["node_id"]) for node in region.nodes} for name in NAMES}
    assert {user: set(found) for user, found in answers.items()} == dict.fromkeys(answers, {"good"})

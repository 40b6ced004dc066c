"""The order in which the proxies of one-address.md choose between two pretended sites."""

import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
import requests

from tests.helpers.nodes.recipes import SiteProxy
from tests.helpers.servers import wait_until

US, EU = "us-east-1", "eu-west-1"


@contextmanager
def site(region, health):
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            is_check = self.path.startswith("/healthz/buckets/")
            need = self.path.partition("?require=")[2] or "present"
            self.send_response(503 if is_check and need not in health[region] else 200)
            self.send_header("x-rs3gw-region", region)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield {"s3_url": f"http://127.0.0.1:{server.server_port}"}
        finally:
            server.shutdown()


@pytest.mark.parametrize("name", ["haproxy", "nginx"])
def test_reads_go_to_a_writable_site_then_a_fresh_one_then_any(name):
    health = {US: "present", EU: "present"}
    with site(US, health) as us, site(EU, health) as eu, SiteProxy(name, [us, eu]) as proxy:

        def reader():
            answer = requests.get(f"{proxy.url}/photos/a", verify=proxy.ca, timeout=30)
            return answer.headers.get("x-rs3gw-region")

        for in_us, in_eu, expected in [
            ("present fresh", "present writable", EU),
            ("present writable", "present fresh writable", US),
            ("present", "present fresh", EU),
            ("present", "present", US),
            ("", "present", EU),
        ]:
            health.update({US: in_us, EU: in_eu})
            wait_until(lambda e=expected: reader() == e, seconds=30, what=f"{expected}: {health}")

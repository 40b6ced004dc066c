"""Answers that only a cluster of Vault gives, or a balancer in front of it."""

import ssl
import subprocess
import threading
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from rs3gw.common import process_state
from rs3gw.common.crypto.named_keys import KeyUnavailable
from rs3gw.kms import vault_http

SENT = ("token", b'{"a": "b"}')


class Scripted(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.received.append((self.headers["X-Vault-Token"], body))
        status, headers = next(self.server.answers, (200, {}))
        text = b"<html>" if "Content-Type" in headers else b'{"errors": []}'
        self.send_response(status)
        for header in (headers | {"Content-Length": len(text)}).items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(text)


@pytest.fixture
def serve(settings, monkeypatch, tmp_path):
    """Start a server that gives these answers and then 200, and make it the node's Vault."""
    words = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=vault -out cert -keyout key"
    words += " -addext subjectAltName=IP:127.0.0.1"
    subprocess.run(words.split(), cwd=tmp_path, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "cert", tmp_path / "key")
    monkeypatch.setenv("RS3GW_CA_BUNDLE", str(tmp_path / "cert"))
    monkeypatch.setattr(vault_http, "RETRY_PAUSES_SECONDS", (0, 0, 0))
    monkeypatch.setattr(vault_http, "TIMEOUT_SECONDS", 60)

    def start(*answers, scheme="https"):
        server = stack.enter_context(HTTPServer(("127.0.0.1", 0), Scripted))
        if scheme == "https":
            server.socket = context.wrap_socket(server.socket, server_side=True)
        server.answers, server.received = iter(answers), []
        settings.RS3GW_VAULT_ADDR = server.url = f"{scheme}://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        stack.callback(server.shutdown)
        return server

    with ExitStack() as stack:
        yield start
    process_state.reset()


def problem(path="decrypt/a", token="token"):
    try:
        vault_http.request(path, {"a": "b"}, token)
    except KeyUnavailable as error:
        return error.message
    return ""


@pytest.mark.parametrize("status", [301, 302, 307, 308])
def test_redirect_keeps_token_and_body_but_never_leaves_tls(serve, status):
    active, plain = serve(), serve(scheme="http")
    serve(*[(status, {"Location": url}) for url in (active.url, "/again", plain.url)])
    assert (problem(), active.received) == ("", [SENT])
    assert "without TLS" in problem() and not plain.received


@pytest.mark.parametrize("location", ["/again", "https://[", "https://127.0.0.1:port"])
def test_redirect_that_leads_nowhere_names_the_setting_to_check(serve, location):
    serve(*[(307, {"Location": location})] * 9)
    assert "api_addr" in problem()


@pytest.mark.parametrize("status", [412, 500, 502, 504])
def test_passing_failure_is_retried_a_few_times(serve, status):
    serve(*[(status, {})] * 6)
    assert [problem(), problem()] == [f"Vault says: {status}.", ""]


def test_login_that_vault_may_have_counted_is_not_retried(serve):
    serve((504, {}))
    assert problem("auth/approle/login", "")


@pytest.mark.parametrize("wait", ["50", "9" * 400, "Fri, 31 Dec 2100 23:59:59 GMT"], ids=len)
def test_retry_after_pauses_only_its_path_for_at_most_a_minute(serve, skip_seconds, wait):
    server = serve((429, {"Retry-After": wait}))
    assert problem() and problem() and server.received == [SENT]
    assert problem("decrypt/b") == ""
    skip_seconds(60)
    assert problem() == ""


def test_refusal_by_a_proxy_revokes_no_key(serve):
    serve((403, {"Content-Type": "text/html", "Retry-After": "soon"}))
    assert "does not answer like Vault" in problem() and problem() == ""

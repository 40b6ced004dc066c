"""Webhooks and mail follow the outgoing proxy, within the rules for addresses."""

import select
import socket
import ssl
from contextlib import suppress

import pytest

from rs3gw.alerts import mail, webhook
from rs3gw.alerts.errors import ChannelError
from rs3gw.common import trusted_authorities
from rs3gw.common.environment.mail_server import mail_server
from rs3gw.server.devcluster import dev_authority
from tests.integration.alerts.chat_services import Answering
from tests.integration.alerts.receivers import MailServer, serving


class Proxy(Answering):
    def do_CONNECT(self):  # noqa: N802
        self.server.taken.append((self, b""))
        self.send_response(self.server.answer[0])
        self.end_headers()
        if self.server.answer[0] != 200:
            return
        port = int(self.path.rpartition(":")[2])
        with suppress(OSError), socket.create_connection(("127.0.0.1", port)) as far:
            other = {far: self.request, self.request: far}
            while ready := select.select(list(other), [], [], 30)[0]:
                if not (data := ready[0].recv(65_536)):
                    return
                other[ready[0]].sendall(data)


@pytest.fixture
def with_tls(tmp_path, monkeypatch):
    files = dev_authority.make(tmp_path)
    trusting = ssl.create_default_context(cafile=files.ca)
    monkeypatch.setattr(trusted_authorities, "client_ssl_context", lambda: trusting)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.cert, files.key)

    def secure(handler):
        def handle(sock, *more):
            with suppress(OSError), context.wrap_socket(sock, server_side=True) as wrapped:
                handler(wrapped, *more)

        return handle

    return secure


@pytest.fixture
def proxy(node, settings, monkeypatch):
    """A proxy that knows names, on a machine that knows none."""
    settings.RS3GW_LOCAL_TARGETS, resolve = ["loopback"], socket.getaddrinfo

    def only_numbers(host, *more, **options):
        if host != "127.0.0.1":
            raise socket.gaierror
        return resolve(host, *more, **options)

    with serving(Proxy, taken=[], answer=(200, "passed on")) as server:
        monkeypatch.setattr(socket, "getaddrinfo", only_numbers)
        monkeypatch.setenv("no_proxy", "other.test")
        for name in ("http_proxy", "https_proxy"):
            monkeypatch.setenv(name, f"http://me:hidden@127.0.0.1:{server.port}")
        yield server


def post(url):
    return webhook.post(url, "secret", b"{}").text


def chat(handler=Answering):
    return serving(handler, taken=[], answer=(200, "ok"))


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_webhook_is_tunnelled_and_must_prove_its_name(proxy, with_tls, monkeypatch, scheme):
    proxy.RequestHandlerClass = with_tls(Proxy) if scheme == "https" else Proxy
    monkeypatch.setenv("https_proxy", f"{scheme}://me:hidden@127.0.0.1:{proxy.port}")
    with chat(with_tls(Answering)) as server:
        assert post(f"https://localhost:{server.port}/") == "ok"
        with pytest.raises(ChannelError, match="certificate"):
            post(f"https://chat.test:{server.port}/")
    [(request, _)] = server.taken
    assert "Proxy-Authorization" not in request.headers
    assert proxy.taken[0][0].headers["Proxy-Authorization"] == "Basic bWU6aGlkZGVu"


def test_encrypted_mail_is_tunnelled(proxy, with_tls, settings):
    settings.EMAIL_BACKEND = "rs3gw.alerts.mail_backend.EmailBackend"
    with serving(with_tls(MailServer), mails=[], refused=[]) as smtp:
        server = mail_server(f"smtps://localhost:{smtp.port}", password="", sender="a@example.com")
        mail.send(["ops@example.com"], "subject", "text", {}, server)
    assert len(smtp.mails) == len(proxy.taken) == 1


def test_plain_webhook_follows_the_proxy_unless_it_is_listed(proxy, monkeypatch):
    with chat() as server:
        assert post(url := f"http://127.0.0.1:{server.port}/hook") == "passed on"
        monkeypatch.setenv("no_proxy", "127.0.0.0/8")
        assert post(url) == "ok"
    assert [request.path for request, _ in proxy.taken] == [url]


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_server_that_the_proxy_refuses_is_reached_directly(proxy, with_tls, scheme):
    proxy.answer = 403, ""
    with chat(with_tls(Answering) if scheme == "https" else Answering) as server:
        assert [post(f"{scheme}://127.0.0.1:{server.port}/") for _ in range(2)] == ["ok", "ok"]
    assert len(proxy.taken) == 1


def test_refused_tunnel_names_the_proxy_but_not_its_password(proxy):
    proxy.answer = 407, ""
    with pytest.raises(ChannelError, match=r"HTTPS_PROXY.*407") as failed:
        post("https://chat.test/")
    assert "hidden" not in failed.value.message


def test_proxy_is_not_asked_for_a_forbidden_or_unprovable_address(proxy, settings):
    settings.RS3GW_LOCAL_TARGETS = []
    with pytest.raises(ChannelError, match="this machine itself"):
        post(f"https://127.0.0.1:{proxy.port}/")
    with pytest.raises(ChannelError, match="cannot be resolved"):
        post("http://chat.test/")
    assert proxy.taken == []

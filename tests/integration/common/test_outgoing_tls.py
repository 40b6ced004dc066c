"""Every client checks certificates and trusts the same authorities, and says why it failed."""

import contextlib
import gc
import re
import socket
import socketserver
import ssl
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest
from allauth.socialaccount.adapter import get_adapter
from django.conf import settings as django_settings

from cluster import certificates as cluster_certificates
from replication.log.sending import throttle_state
from replication.regions.s3_endpoints import endpoint_client
from rs3gw import celery
from rs3gw.alerts import mail, selectors, services, tasks, webhook
from rs3gw.alerts.errors import ChannelError
from rs3gw.alerts.models import AlertMessage, MessageState
from rs3gw.command_line.client import Client
from rs3gw.common import clock, trusted_authorities
from rs3gw.common.crypto import secretbox
from rs3gw.common.environment.body_endpoint import BodyEndpoint
from rs3gw.common.environment.mail_server import mail_server
from rs3gw.common.errors import Rs3gwError, SettingError
from rs3gw.common.logs.otlp import OtlpExporter
from rs3gw.notifications import webhook_and_broker_clients
from rs3gw.notifications.models import SECRET_PURPOSE, NotificationTarget
from rs3gw.s3.sts import oidc_token_checks
from rs3gw.server.devcluster import dev_authority
from rs3gw.storage.disks.s3_body_client import S3Endpoint
from tests.helpers.programs import program
from tests.integration.alerts.receivers import MailServer, serving

ROOT = Path(__file__).parents[3]
BACKEND = "rs3gw.alerts.mail_backend.EmailBackend"
PYTHON_VALUE = re.compile(r"\[Errno|\[SSL|_ssl\.c|b'|\w+Error\b|\(\d+, |[{}<>]")
GREETINGS = {"nats": b'INFO {"tls_required":true}\r\n'}


@pytest.fixture(autouse=True)
def _only_public_authorities(node, settings, monkeypatch):
    settings.RS3GW_LOCAL_TARGETS, settings.EMAIL_BACKEND = ["loopback"], BACKEND
    for name in (trusted_authorities.SETTING, "SSL_CERT_FILE", "SSL_CERT_DIR"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setattr("rs3gw.storage.disks.s3_body_client.ATTEMPTS", 1)


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    return dev_authority.make(tmp_path_factory.mktemp("tls"))


class Handshake(socketserver.BaseRequestHandler):
    """Notes whether the client goes on after it has seen the certificate."""

    def handle(self):
        self.request.settimeout(5)
        with contextlib.suppress(OSError):
            self.request.sendall(self.server.greeting)
            with self.server.context.wrap_socket(self.request, server_side=True) as secure:
                self.server.trusted.append(True)
                secure.sendall(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
                secure.recv(4096)


def target(scheme):
    def connect(port, _):
        sealed = secretbox.seal(b"secret", purpose=SECRET_PURPOSE)
        url = f"{scheme}://app@127.0.0.1:{port}"
        stored = NotificationTarget(endpoint=url, topic="events", sealed_secret=sealed)
        with webhook_and_broker_clients.connect(stored) as send:
            send(SimpleNamespace(message_id="1", key="k", body=b"{}"))

    return connect


def broker(port, patch):
    patch.setattr(django_settings, "CELERY_BROKER_URL", f"rediss://127.0.0.1:{port}/0")
    with celery.make_app("tls").connection_for_write() as connection:
        connection.ensure_connection(max_retries=0)


def send_mail(port, patch):
    server = mail_server(f"smtps://127.0.0.1:{port}", password="", sender="s3@example.com")
    patch.setattr(django_settings, "RS3GW_MAIL", server)
    mail.send(["ops@example.com"], "subject", "text", {})


def sign_on(port, _):
    with get_adapter().get_requests_session() as session:
        session.get(f"https://127.0.0.1:{port}")


def web_identity(port, patch):
    patch.setattr(django_settings, "RS3GW_OIDC_ISSUER", f"https://127.0.0.1:{port}")
    oidc_token_checks.verify_token("eyJhbGciOiJSUzI1NiJ9.e30.AAAA")


def s3_endpoint(port, _):
    url, keys = f"https://127.0.0.1:{port}", {"access_key": "a", "secret_key": "s"}
    access = endpoint_client.EndpointConfig(
        endpoint=url, signing_region="us-east-1", addressing="path", attempts=1, **keys
    )
    endpoint_client.ping(endpoint_client.open_client(access), url, "photos")


def body_store(port, _):
    url = f"https://127.0.0.1:{port}"
    S3Endpoint(BodyEndpoint(bucket="b", url=url, access_key="a", secret_key="s"), "n").owner()


def collector(port, patch):
    patch.setenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", f"https://127.0.0.1:{port}/v1/traces")
    patch.setenv("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "0.7")
    exporter = OtlpExporter()
    work = {"trace_id": "1", "span_id": "1", "parent_id": "", "name": "n", "kind": "server"}
    work |= {"attributes": {}, "links": [], "started": clock.monotonic(), "has_failed": False}
    exporter.export(SimpleNamespace(**work))
    exporter.provider.shutdown()


def other_region(port, _):
    context = cluster_certificates.region_tls_context.__wrapped__().reload()
    plain = socket.create_connection(("127.0.0.1", port), 5)
    with context.wrap_socket(plain, server_hostname="127.0.0.1") as secure:
        secure.recv(1)


def remote(port, _, ca_file=""):
    url = f"https://127.0.0.1:{port}"
    Client(url, token="", ca_file=ca_file, timeout_seconds=5).send("GET", "/")


# These tell a person why they failed.
ON_SCREEN = {
    "webhook": lambda port, _: webhook.post(f"https://127.0.0.1:{port}/", "secret", b"{}"),
    "mail": send_mail,
    "webhook target": target("https"),
    "nats": target("tls"),
    "amqp": target("amqps"),
    "redis": target("rediss"),
    "s3 endpoint": s3_endpoint,
    "remote command": remote,
}
CLIENTS = {
    **ON_SCREEN,
    "broker": broker,
    "limits": lambda port, _: throttle_state.store_for_broker(f"rediss://127.0.0.1:{port}/0").read(
        ["a"]
    ),
    "sign-on": sign_on,
    "web identity": web_identity,
    "body store": body_store,
    "collector": collector,
    "other region": other_region,
}


@pytest.mark.parametrize("name", CLIENTS)
def test_private_ca_is_trusted_only_when_configured(name, files, monkeypatch, request):
    if name == "nats":
        request.addfinalizer(gc.collect)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.cert, files.key)

    def attempt(variable):
        failure = None
        state = {"context": context, "greeting": GREETINGS.get(name, b""), "trusted": []}
        with serving(Handshake, **state) as server, monkeypatch.context() as patch:
            # Reading all public authorities would take most of the time.
            for public in ("SSL_CERT_FILE", "AWS_CA_BUNDLE", "REQUESTS_CA_BUNDLE"):
                patch.setenv(public, str(stranger.ca))
            if variable:
                patch.setenv(variable, str(files.ca))
            try:
                CLIENTS[name](server.port, patch)
            except Exception as error:  # The server speaks none of the protocols.
                failure = error
        return bool(server.trusted), failure

    stranger = dev_authority.make(files.ca.parent / name)
    is_trusted, failure = attempt("")
    assert not is_trusted
    if name in ON_SCREEN:
        assert trusted_authorities.SETTING in failure.message and not PYTHON_VALUE.search(
            failure.message
        )
    for variable in (trusted_authorities.SETTING, "SSL_CERT_FILE"):
        is_trusted, failure = attempt(variable)
        assert is_trusted, (variable, failure)
        if name in ON_SCREEN:
            assert not PYTHON_VALUE.search(failure.message)


def test_remote_command_trusts_its_ca_file(files):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.cert, files.key)
    state = {"context": context, "greeting": b"", "trusted": []}
    with serving(Handshake, **state) as server, pytest.raises(Rs3gwError):
        remote(server.port, None, str(files.ca))
    assert server.trusted


@pytest.mark.parametrize("name", ON_SCREEN)
def test_refused_connection_has_readable_error(name, monkeypatch):
    with socket.socket() as closed, pytest.raises(Rs3gwError) as failure:
        closed.bind(("127.0.0.1", 0))
        ON_SCREEN[name](closed.getsockname()[1], monkeypatch)
    assert "connection was refused." in failure.value.message
    assert not PYTHON_VALUE.search(failure.value.message)


@pytest.fixture(scope="module")
def plain_authority(tmp_path_factory):
    """A folder with an authority and its certificate, made as most tutorials make them."""
    openssl, folder = program("openssl", Path("/usr/bin")), tmp_path_factory.mktemp("plain")
    script = f"""
        {openssl} req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.crt -subj /CN=ca
        echo subjectAltName=IP:127.0.0.1 > names
        {openssl} req -newkey rsa:2048 -nodes -keyout key -subj /CN=server |
            {openssl} x509 -req -CA ca.crt -CAkey ca.key -extfile names -out crt
    """
    subprocess.run(["sh", "-ec", script], cwd=folder, check=True, capture_output=True)
    return folder


@pytest.mark.parametrize("name", sorted(CLIENTS.keys() - {"nats"}))
def test_authority_without_key_usage_is_trusted_or_its_lack_is_named(
    name, plain_authority, monkeypatch
):
    context, failure = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ""
    context.load_cert_chain(plain_authority / "crt", plain_authority / "key")
    monkeypatch.setenv(trusted_authorities.SETTING, str(plain_authority / "ca.crt"))
    with serving(Handshake, context=context, greeting=b"", trusted=[]) as server:
        try:
            CLIENTS[name](server.port, monkeypatch)
        except Exception as error:  # The server speaks none of the protocols.
            failure = str(error)
    makes_own_context = name in ("amqp", "redis", "broker", "limits")
    assert server.trusted or (makes_own_context and "key usage" in failure), failure


def test_every_module_that_opens_connections_uses_the_shared_ca_bundle():
    opens = re.compile(
        r"create_default_context|PROTOCOL_TLS_CLIENT|HTTPSConnection\(|HTTPSHandler\(|urlopen\("
        r"|\b(Redis|from_url)\(|\"broker_url\"|\.client\(\s*\"s3|create_client\(|amqp\.Connection|nats\.aio"
        r"|\brequests\.(get|put|post|head|delete|request|Session)\(|smtplib\.SMTP|SpanExporter\("
        r"|PoolManager\(|PyJWKClient|import (httpx|aiohttp)"
    )
    shares = re.compile(r"\btrusted_authorities\.\w+\(|\btrusting\(")
    never_checks = re.compile(r"CERT_NONE|_create_unverified|verify=False|check_hostname=False")
    # The source itself, a port that serves, and a tool that has its own authority.
    exempt = (
        "rs3gw/common/trusted_authorities.py",
        "rs3gw/server/tls.py",
        "rs3gw/server/devcluster/",
        # Asks its own node for its health, and trusts that node's certificate.
        "rs3gw/setup/node_processes.py",
        # A shared secret takes the place of the authority.
        "cluster/certificate_proofs.py",
        # Asks members for their health at addresses that their certificates need not name. It
        # sends no secret, and an answer only concerns a node that cannot write.
        "rs3gw/monitoring/write_offers.py",
    )
    sources = {
        str(path.relative_to(ROOT)): path.read_text()
        for top in ("rs3gw", "cluster", "replication")
        for path in (ROOT / top).rglob("*.py")
    }
    opening = {name for name, text in sources.items() if opens.search(text)}
    assert {"rs3gw/celery.py", "rs3gw/notifications/webhook_and_broker_clients.py"} <= opening
    assert not [
        name
        for name, text in sources.items()
        if (never_checks.search(text) or (name in opening and not shares.search(text)))
        and not name.startswith(exempt)
    ]


def test_broker_url_keeps_its_own_tls_options(monkeypatch):
    monkeypatch.setenv(trusted_authorities.SETTING, "ours")
    checked = "ssl_cert_reqs=required&ssl_check_hostname=true"
    assert trusted_authorities.redis_url("redis://a/0") == "redis://a/0"
    assert (
        trusted_authorities.redis_url("rediss://a?ssl_cert_reqs=CERT_NONE")
        == "rediss://a?ssl_cert_reqs=none"
    )
    assert trusted_authorities.redis_url("rediss://a/0?ssl_ca_certs=own;rediss://b/0") == (
        f"rediss://a/0?ssl_ca_certs=own&{checked};rediss://b/0?{checked}&ssl_ca_certs=ours"
    )


def test_invalid_ca_bundle_error_names_it(files, monkeypatch):
    for path, why in ((files.key, "PEM"), (files.ca.with_name("none"), "cannot be read")):
        monkeypatch.setenv(trusted_authorities.SETTING, str(path))
        with pytest.raises(SettingError, match=f"RS3GW_CA_BUNDLE.*{why}"):
            trusted_authorities.check()


def test_rejected_mail_recipient_is_reported_and_others_get_one_mail(settings):
    def shown():
        [state] = selectors.channel_states()
        return state.error

    services.save_mail("people", recipients=["ops@example.com", "gone@example.com"], author="olga")
    with serving(MailServer, mails=[], refused=["gone@"]) as server:
        url = f"smtp://127.0.0.1:{server.port}"
        settings.RS3GW_MAIL = mail_server(url, password="", sender="s3@example.com")
        with pytest.raises(
            ChannelError, match=r"gone@example.com \(550 No such user\)\. The other"
        ):
            services.test_channel("people")
        assert "gone@example.com" in shown() and len(server.mails) == 1

        AlertMessage.objects.update(state=MessageState.WAITING, last_error="", next_attempt_at=0)
        for _ in range(2):
            tasks.send()
        assert "gone@example.com" in shown() and len(server.mails) == 2

        for refused, text in ((["ops@", "gone@"], "mail for ops@"), (["s3@"], "the sender s3@")):
            server.refused = refused
            with pytest.raises(ChannelError, match=f"refuses {text}") as failure:
                services.test_channel("people")
            assert not PYTHON_VALUE.search(failure.value.message)

        server.refused = []
        services.test_channel("people")
        assert shown() == ""

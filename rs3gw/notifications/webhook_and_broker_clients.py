"""Connections to webhooks and brokers. Sending returns when the receiver has confirmed.

Each client library is imported when a target needs it.
"""

import asyncio
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from importlib.util import find_spec
from typing import Any
from urllib.parse import unquote, urlsplit

from replication.regions import address_checks
from rs3gw.alerts import server_route, webhook
from rs3gw.alerts.core import service_answers
from rs3gw.common import clock, node_confirmation, trusted_authorities
from rs3gw.common.connection_errors import failure_sentence
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import Rs3gwError
from rs3gw.notifications.core.event_messages import Message, as_json
from rs3gw.notifications.core.target_settings import (
    MINIO,
    S3,
    SCHEMES,
    BadTarget,
    authorization_header,
    path_with_query,
)
from rs3gw.notifications.models import SECRET_PURPOSE, NotificationTarget

TIMEOUT_SECONDS = 10
KEEP_ALIVE_SECONDS = 1.0
RESPONSE_BYTES_MAX = 65_536
Send = Callable[[Message], object]


class TargetFailed(Rs3gwError):
    """A target did not accept a message."""

    code = "TargetFailed"

    def __init__(self, message: str, *, retry_after_seconds: float = 0.0) -> None:
        super().__init__(message)
        self.retry_after_seconds = retry_after_seconds


class _Endpoint:
    """The address and credentials of a target."""

    def __init__(self, target: NotificationTarget) -> None:
        self.url = url = urlsplit(target.endpoint)
        self.kind, port, self.has_tls = SCHEMES[url.scheme]
        self.host, self.port = url.hostname or "", url.port or port
        self.user, self.topic = unquote(url.username or ""), target.topic
        self.exchange = target.exchange
        self.secret = secretbox.unseal(target.sealed_secret, purpose=SECRET_PURPOSE).decode()
        self.message_format, self.token = target.message_format, ""
        if target.sealed_token:
            self.token = secretbox.unseal(target.sealed_token, purpose=SECRET_PURPOSE).decode()

    def checked_address(self) -> str:
        """Return `host:port` with an allowed IP address; with TLS, the name of the certificate."""
        allowed = address_checks.resolve_and_check_host(self.host, self.port, called=self.host)
        host = self.host if self.has_tls else allowed[0]
        if len(allowed) > 1 and not self.has_tls:
            with server_route.connect_to_any(allowed, self.port) as sock:
                host = sock.getpeername()[0]
        return f"[{host}]:{self.port}" if ":" in host else f"{host}:{self.port}"


def require_library(kind: str) -> None:
    if kind != "webhook" and find_spec(kind) is None:
        raise BadTarget(
            f"Install the client on every node: pip install 'rs3gw[{kind}]'.", "endpoint"
        )


@contextmanager
def connect(target: NotificationTarget) -> Iterator[Send]:
    """Yield a function that sends a message. Connecting and sending raise `TargetFailed`."""
    stack = ExitStack()
    try:
        with _translate_client_errors():
            node_confirmation.require_confirmed()
            endpoint = _Endpoint(target)
            require_library(endpoint.kind)
            send = _CLIENTS[endpoint.kind](endpoint, stack)
        yield _translate_client_errors()(send)
    finally:
        # A broken connection may fail to close, which changes nothing.
        with suppress(Exception):
            stack.close()


@contextmanager
def _translate_client_errors() -> Iterator[None]:
    ends_at = clock.monotonic() + TIMEOUT_SECONDS
    try:
        yield
    except Exception as error:  # noqa: BLE001  (each library has errors of its own)
        if isinstance(error, TimeoutError) or clock.monotonic() > ends_at:
            raise TargetFailed("The target did not answer in time.") from None
        wait_seconds = error.retry_after_seconds if isinstance(error, TargetFailed) else 0.0
        raise TargetFailed(failure_sentence(error), retry_after_seconds=wait_seconds) from None


def _connect_webhook(endpoint: _Endpoint, stack: ExitStack) -> Send:
    connection: Any = None
    opened_at = 0.0

    def reconnect() -> None:
        nonlocal connection, opened_at
        stack.close()
        opened_at = clock.monotonic()
        connection = stack.enter_context(
            webhook.connect(endpoint.host, endpoint.port, is_secure=endpoint.has_tls)
        )

    def send(message: Message) -> None:
        # The time limit is for a whole connection, so one is used only briefly.
        if not connection.sock or clock.monotonic() > opened_at + KEEP_ALIVE_SECONDS:
            reconnect()
        headers = webhook.signed_headers(endpoint.secret, message.body)
        headers["X-Rs3gw-Webhook-Id"] = message.message_id
        if endpoint.token:
            headers["Authorization"] = authorization_header(endpoint.token)
        path = "/" + path_with_query(endpoint.url).removeprefix("/")
        with connection.exchange("POST", path, message.body, headers) as response:
            if not 200 <= response.status < 300:
                header = response.getheader("Retry-After", "")
                wait_seconds = service_answers.retry_after_seconds(header, "", clock.now())
                refusal = f"{endpoint.host} answered with status {response.status}."
                raise TargetFailed(refusal, retry_after_seconds=wait_seconds)
            if response.will_close or len(response.read(RESPONSE_BYTES_MAX)) == RESPONSE_BYTES_MAX:
                connection.close()

    reconnect()
    return send


class _ClosingLoop(asyncio.SelectorEventLoop):
    """Remembers its connections: nats-py leaves one open if the server hangs up during TLS."""

    def __init__(self) -> None:
        super().__init__()
        self._opened: list[asyncio.Transport] = []

    async def create_connection(self, *arguments: Any, **options: Any) -> Any:
        transport, protocol = await super().create_connection(*arguments, **options)
        self._opened.append(transport)
        return transport, protocol

    async def abort_connections(self) -> None:
        for transport in self._opened:
            if not transport.is_closing() or transport.get_write_buffer_size():
                transport.abort()
        # The sockets are closed in the next turn of the loop.
        await asyncio.sleep(0)


def _connect_nats(endpoint: _Endpoint, stack: ExitStack) -> Send:
    from nats.aio.client import Client
    from nats.js.errors import NoStreamResponseError

    class TrustingClient(Client):
        """Has the context for a server that asks for TLS; the option `tls` would demand TLS."""

        @property
        def ssl_context(self) -> ssl.SSLContext:
            return trusted_authorities.client_ssl_context()

    loop, client = _ClosingLoop(), TrustingClient()
    runner = stack.enter_context(asyncio.Runner(loop_factory=lambda: loop))
    stack.callback(lambda: runner.run(loop.abort_connections()))

    def run(step: Any) -> None:
        runner.run(asyncio.wait_for(step, TIMEOUT_SECONDS))

    async def stop_connecting(error: Exception) -> None:
        if not client.is_connected:
            raise TargetFailed(failure_sentence(error))

    def send(message: Message) -> None:
        headers = {"Nats-Msg-Id": message.message_id}
        try:
            run(client.jetstream().publish(endpoint.topic, message.body, headers=headers))
        except NoStreamResponseError:
            raise TargetFailed(
                f"Create a JetStream stream for the subject {endpoint.topic}."
            ) from None

    login: Any = (
        {"user": endpoint.user, "password": endpoint.secret}
        if endpoint.user
        else {"token": endpoint.secret or None}
    )
    url = f"{endpoint.url.scheme}://{endpoint.checked_address()}"
    stack.callback(lambda: run(client.close()))
    run(
        client.connect(
            url, stop_connecting, allow_reconnect=False, tls_hostname=endpoint.host, **login
        )
    )
    return send


def _connect_amqp(endpoint: _Endpoint, stack: ExitStack) -> Send:
    import amqp

    connection: Any = amqp.Connection(
        endpoint.checked_address(),
        endpoint.user,
        endpoint.secret,
        virtual_host=unquote(endpoint.url.path[1:]) or "/",
        ssl=endpoint.has_tls and trusted_authorities.amqp_options(endpoint.host),
        confirm_publish=True,
    )
    # Not every wait of the library has a time limit, so a timer ends the connection.
    connection.connect_timeout = TIMEOUT_SECONDS
    stack.callback(connection.collect)

    def with_timeout(step: Callable[[], Any]) -> Any:
        timer = threading.Timer(
            TIMEOUT_SECONDS + 1, lambda: server_route.shutdown_socket(connection.sock)
        )
        timer.start()
        try:
            return step()
        finally:
            timer.cancel()

    with_timeout(connection.connect)
    stack.callback(with_timeout, connection.close)
    channel = with_timeout(connection.channel)

    def send(message: Message) -> None:
        persistent = amqp.Message(
            message.body,
            content_type="application/json",
            message_id=message.message_id,
            delivery_mode=2,
        )
        if record := message.minio_record:
            persistent.properties["application_headers"] = {
                "minio-bucket": record["s3"]["bucket"]["name"],
                "minio-event": record["eventName"],
            }
        with_timeout(
            lambda: channel.basic_publish(
                persistent, endpoint.exchange, endpoint.topic, mandatory=True
            )
        )

    return send


def _connect_redis(endpoint: _Endpoint, stack: ExitStack) -> Send:
    import redis

    client = redis.Redis.from_url(
        trusted_authorities.redis_url(
            f"{endpoint.url.scheme}://{endpoint.checked_address()}{endpoint.url.path}"
        ),
        username=endpoint.user or None,
        password=endpoint.secret or None,
        socket_timeout=TIMEOUT_SECONDS,
        socket_connect_timeout=TIMEOUT_SECONDS,
        protocol=2,
    )
    stack.callback(client.close)
    if endpoint.message_format == S3:
        return lambda one: client.xadd(
            endpoint.topic, {"id": one.message_id, "key": one.key, "event": one.body}
        )

    def send_as_minio(message: Message) -> None:
        record = message.minio_record
        if record is None:
            # A test message would stay in the hash or list as if it were an object.
            return
        if endpoint.message_format != MINIO:
            client.rpush(
                endpoint.topic, as_json([{"Event": [record], "EventTime": record["eventTime"]}])
            )
        elif record["eventName"] == "s3:ObjectRemoved:Delete":
            client.hdel(endpoint.topic, message.key)
        else:
            client.hset(endpoint.topic, message.key, as_json({"Records": [record]}).decode())

    # The library connects with the first command.
    client.type(endpoint.topic)
    return send_as_minio


_CLIENTS = {
    "webhook": _connect_webhook,
    "nats": _connect_nats,
    "amqp": _connect_amqp,
    "redis": _connect_redis,
}
